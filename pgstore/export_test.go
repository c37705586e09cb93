package pgstore

const SelectInDoubt = selectInDoubt

var EndsTransaction = endsTransaction

var Failed = (*Store).failed
