package pgstore

var EndsTransaction = endsTransaction
