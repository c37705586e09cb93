using '../postgres-app.bicep'

// An image on shared infrastructure in other resource groups.
var groups = '/subscriptions/00000000-0000-0000-0000-000000000000/resourceGroups'

param programName = 'billing'
param image = 'shared.azurecr.io/billing:1.0.0'
param location = 'westeurope'
param environmentId = '${groups}/platform/providers/Microsoft.App/managedEnvironments/shared'
param registryId = '${groups}/platform/providers/Microsoft.ContainerRegistry/registries/shared'
param workspaceId = '${groups}/platform/providers/Microsoft.OperationalInsights/workspaces/shared'
param actionGroupId = '${groups}/platform/providers/Microsoft.Insights/actionGroups/on-call'
param logDestination = 'azure-monitor'
param serviceBusId = '${groups}/messaging/providers/Microsoft.ServiceBus/namespaces/shared'
param queueName = 'orders'
param destinationTopics = ['events']
param serverId = '${groups}/data/providers/Microsoft.DBforPostgreSQL/flexibleServers/shared'
param databaseName = 'shop'
param pgBouncer = true
param moreSettings = {
  POSTGRES_SCHEMA: 'billing_inbox'
  WORKER_CONCURRENCY: '8'
}
