package pgstore

var ListStatements = []string{selectOldestFirst, selectNewestFirst}
