package pgstore

const SelectInDoubt = selectInDoubt

var EndsTransaction = endsTransaction
