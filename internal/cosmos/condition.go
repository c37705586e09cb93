// Package cosmos defines the Cosmos DB syntax that the engine and the store must agree on.
package cosmos

// ConditionPrefix begins every patch condition, in the letter case that the service accepts.
const ConditionPrefix = "from c where "
