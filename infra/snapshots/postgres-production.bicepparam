using '../postgres.bicep'

param programName = 'billing'
param environmentName = 'prod'
param topicName = 'order-events'
param subscriptionName = 'billing'
param serverSku = 'Standard_E4ds_v5'
param highAvailability = 'ZoneRedundant'
param zoneRedundant = true
param privateNetworking = true
param registryPublicAccess = false
param deleteLocks = true
