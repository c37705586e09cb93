// The templates use plain resources instead of Azure Verified Modules, so that they compile offline.

metadata description = 'Resource group and everything in it. The container app follows with worker.bicep, once there is an image.'

targetScope = 'subscription'

import { checkedEnvironment, namesFor } from 'names.bicep'

@description('Program name, used in resource names, alert names and telemetry. Letters, digits and single hyphens.')
@minLength(1)
@maxLength(20)
param programName string = 'orderworker'

@description('Environment name, such as dev or prod, used in resource names. Letters, digits and single hyphens.')
@minLength(1)
@maxLength(20)
param environmentName string = 'dev'

@description('Azure region.')
param location string = deployment().location

@description('Tags for every resource.')
param tags object = {}

@description('Queue that the program reads. Not used with a topic.')
param queueName string = 'orders'

@description('Topic whose subscription the program reads. Empty to read a queue.')
param topicName string = ''

@description('Subscription that the program reads. Required with a topic.')
param subscriptionName string = ''

@description('Additional programs that read the topic as separate apps. Each gets a subscription with its name.')
param moreConsumers string[] = []

@description('Whether the queue or subscription requires sessions. Fixed when the entity is created.')
param sessions bool = false

@description('Cosmos DB database name.')
param databaseName string = 'orders'

@description('Cosmos DB container name.')
param containerName string = 'orders'

@description('Service Bus tier. Premium allows messages above 256 KB. Private networking forces Premium.')
@allowed(['Standard', 'Premium'])
param serviceBusSku string = 'Standard'

@description('Scope of the scaler role: the queue or subscription, or the namespace if the scaler reports authorization errors.')
@allowed(['queue', 'namespace'])
param scalerRoleScope string = 'queue'

@description('Queues that the handler may send to. Missing ones are created, and existing ones keep their settings.')
param destinationQueues string[] = []

@description('Existing topics in the namespace that the handler may send to.')
param destinationTopics string[] = []

@description('Object IDs of the service principals that send messages.')
param producerPrincipalIds string[] = []

@description('Object ID of the user or group that runs the CLI. Empty for none. azd sets AZURE_PRINCIPAL_ID to the signed-in user.')
param operatorPrincipalId string = ''

@description('Principal type of the operator.')
@allowed(['User', 'Group', 'ServicePrincipal'])
param operatorPrincipalType string = 'User'

@description('serverless: pay per request, one region. autoscale: provisioned throughput. free: the free tier, one account per subscription. A serverless account can be converted to provisioned throughput, but not back.')
@allowed(['serverless', 'autoscale', 'free'])
param cosmosCapacity string = 'serverless'

@description('Autoscale maximum in RU/s. Must be at least 10 per GB stored.')
@minValue(1000)
param cosmosMaxThroughput int = 1000

@description('Leaves the throughput of an existing container unchanged. Use it after the first deployment, because Azure raises the autoscale maximum as data grows.')
param cosmosKeepThroughput bool = false

@description('Additional paths to index, such as /status/? for a handler query.')
param cosmosIndexedPaths string[] = []

@description('Additional Cosmos DB regions for reads and disaster recovery. Not available with serverless.')
param cosmosReadRegions string[] = []

@description('Grants the worker and the operator the built-in Data Contributor role on the container, instead of the custom roles. Implied by destinations. Set the variable to true for this.')
param cosmosBuiltInDataRole bool = false

@description('Limits the custom roles to creating and reading, plus queries for the operator. If false, a new account gets roles with all data actions, and an existing account keeps the roles that it has. Set the variable to false for this.')
param cosmosNarrowDataRole bool = false

@description('Whether Cosmos DB and the replicas use availability zones. For replicas this requires private networking and is fixed at creation.')
param zoneRedundant bool = false

@description('Registry tier. Basic is enough for an evaluation. Private networking forces Premium.')
@allowed(['Basic', 'Standard', 'Premium'])
param registrySku string = 'Standard'

@description('Whether images can be pushed from the internet. If false, build inside the network.')
param registryPublicAccess bool = true

@description('Whether the environment uses a virtual network with private endpoints. Requires Premium Service Bus and registry tiers.')
param privateNetworking bool = false

@description('Address range of the virtual network, a /24 or larger.')
param networkAddressPrefix string = '10.40.0.0/24'

@description('Protects the namespace and the Cosmos DB account from deletion. Requires Microsoft.Authorization/locks/write, which Owner and User Access Administrator have.')
param deleteLocks bool = false

@description('Log retention in days.')
@minValue(30)
@maxValue(730)
param logRetentionDays int = 30

@description('Daily log ingestion cap in GB, or -1 for none. Log alerts see nothing once it is reached.')
param logDailyQuotaGb int = 1

@description('Sends traces and logs to Application Insights through the Container Apps OpenTelemetry agent (preview, gRPC only).')
param telemetryAgent bool = false

@description('Email addresses to notify. If empty, alerts appear only in the portal.')
param alertEmails string[] = []

@description('Backlog alert threshold. 0 uses messagesPerReplica times maxReplicas from limits.json, which is 2,000. It does not follow the scale parameters of the app.')
@minValue(0)
param backlogMessages int = 0

@description('Monthly budget in the currency of the subscription. 0 for none.')
@minValue(0)
param monthlyBudget int = 0

@description('First day of the month in which the budget is created, such as 2026-01-01. Required with a budget. Azure does not allow it to change.')
param budgetStartDate string = ''

@description('Stops the deployment. The parameter file sets it if a new environment might take its names or sessions from the emulator settings of the terminal.')
param emulatorSettings bool = false

var names = namesFor(
  subscription().subscriptionId,
  programName,
  checkedEnvironment(environmentName, emulatorSettings),
  location
)

resource group 'Microsoft.Resources/resourceGroups@2025-04-01' = {
  name: names.resourceGroup
  location: location
  tags: union(tags, {
    'azd-env-name': environmentName
  })
}

module resources 'resources.bicep' = {
  scope: group
  params: {
    programName: programName
    environmentName: environmentName
    location: location
    tags: tags
    queueName: queueName
    topicName: topicName
    subscriptionName: subscriptionName
    moreConsumers: moreConsumers
    sessions: sessions
    databaseName: databaseName
    containerName: containerName
    serviceBusSku: serviceBusSku
    scalerRoleScope: scalerRoleScope
    producerPrincipalIds: producerPrincipalIds
    destinationQueues: destinationQueues
    destinationTopics: destinationTopics
    operatorPrincipalId: operatorPrincipalId
    operatorPrincipalType: operatorPrincipalType
    cosmosCapacity: cosmosCapacity
    cosmosMaxThroughput: cosmosMaxThroughput
    cosmosKeepThroughput: cosmosKeepThroughput
    cosmosIndexedPaths: cosmosIndexedPaths
    cosmosReadRegions: cosmosReadRegions
    cosmosBuiltInDataRole: cosmosBuiltInDataRole
    cosmosNarrowDataRole: cosmosNarrowDataRole
    zoneRedundant: zoneRedundant
    registrySku: registrySku
    registryPublicAccess: registryPublicAccess
    privateNetworking: privateNetworking
    networkAddressPrefix: networkAddressPrefix
    deleteLocks: deleteLocks
    logRetentionDays: logRetentionDays
    logDailyQuotaGb: logDailyQuotaGb
    telemetryAgent: telemetryAgent
    alertEmails: alertEmails
    backlogMessages: backlogMessages
    monthlyBudget: monthlyBudget
    budgetStartDate: budgetStartDate
    emulatorSettings: emulatorSettings
  }
}

@description('Host name of the Service Bus namespace.')
output SERVICEBUS_NAMESPACE_FQDN string = resources.outputs.SERVICEBUS_NAMESPACE_FQDN

@description('Queue that the worker reads.')
output SERVICEBUS_QUEUE string = resources.outputs.SERVICEBUS_QUEUE

@description('Topic whose subscription the worker reads, or empty.')
output SERVICEBUS_TOPIC string = resources.outputs.SERVICEBUS_TOPIC

@description('Subscription that the worker reads, or empty.')
output SERVICEBUS_SUBSCRIPTION string = resources.outputs.SERVICEBUS_SUBSCRIPTION

@description('Whether the queue or subscription requires sessions. Fixed when the entity is created.')
output SERVICEBUS_SESSIONS string = resources.outputs.SERVICEBUS_SESSIONS

@description('Endpoint of the Cosmos DB account.')
output COSMOS_ENDPOINT string = resources.outputs.COSMOS_ENDPOINT

@description('Cosmos DB database.')
output COSMOS_DATABASE string = resources.outputs.COSMOS_DATABASE

@description('Cosmos DB container.')
output COSMOS_CONTAINER string = resources.outputs.COSMOS_CONTAINER

@description('Lock duration of the queue.')
output WORKER_LOCK_DURATION string = resources.outputs.WORKER_LOCK_DURATION

@description('Maximum delivery count.')
output WORKER_MAX_DELIVERY_COUNT string = resources.outputs.WORKER_MAX_DELIVERY_COUNT

@description('Time to live of messages on the queue.')
output WORKER_MESSAGE_TTL string = resources.outputs.WORKER_MESSAGE_TTL

@description('Duplicate detection window.')
output WORKER_DUPLICATE_DETECTION_WINDOW string = resources.outputs.WORKER_DUPLICATE_DETECTION_WINDOW

@description('Host name of the registry; azd pushes there.')
output AZURE_CONTAINER_REGISTRY_ENDPOINT string = resources.outputs.AZURE_CONTAINER_REGISTRY_ENDPOINT

@description('Resource group of the environment.')
output AZURE_RESOURCE_GROUP string = group.name

@description('Client ID of the worker identity. Not named AZURE_CLIENT_ID, so local commands keep using the signed-in user.')
output AZURE_WORKER_CLIENT_ID string = resources.outputs.AZURE_WORKER_CLIENT_ID

@description('Name of the container app that worker.bicep deploys.')
output AZURE_CONTAINER_APP_NAME string = resources.outputs.AZURE_CONTAINER_APP_NAME

@description('Azure region.')
output AZURE_LOCATION string = resources.outputs.AZURE_LOCATION

@description('Name of the environment.')
output AZURE_ENV_NAME string = resources.outputs.AZURE_ENV_NAME
