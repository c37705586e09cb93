using './worker.bicep'

// azd sets the environment, and the image after pushing it. The IDs and names that follow are
// outputs of main.bicep, which azd stores.
param programName = readEnvironmentVariable('ORDERWORKER_PROGRAM', 'orderworker')
param hostProgram = readEnvironmentVariable('ORDERWORKER_HOST_PROGRAM', '')
param environmentName = readEnvironmentVariable('AZURE_ENV_NAME', 'dev')
param location = readEnvironmentVariable('AZURE_LOCATION', 'westeurope')
param image = readEnvironmentVariable('SERVICE_WORKER_IMAGE_NAME', 'orderworker:none')
param workerClientId = readEnvironmentVariable('AZURE_WORKER_CLIENT_ID', '')
param serviceBusFqdn = readEnvironmentVariable('SERVICEBUS_NAMESPACE_FQDN', '')
param cosmosEndpoint = readEnvironmentVariable('COSMOS_ENDPOINT', '')
param queueName = readEnvironmentVariable('SERVICEBUS_QUEUE', 'orders')
param topicName = readEnvironmentVariable('SERVICEBUS_TOPIC', '')
param subscriptionName = readEnvironmentVariable('SERVICEBUS_SUBSCRIPTION', '')
param sessions = bool(readEnvironmentVariable('SERVICEBUS_SESSIONS', 'false'))
param databaseName = readEnvironmentVariable('COSMOS_DATABASE', 'orders')
param containerName = readEnvironmentVariable('COSMOS_CONTAINER', 'orders')

param size = readEnvironmentVariable('ORDERWORKER_SIZE', 'small')
param minReplicas = int(readEnvironmentVariable('ORDERWORKER_MIN_REPLICAS', '0'))
param maxReplicas = int(readEnvironmentVariable('ORDERWORKER_MAX_REPLICAS', '10'))
param messagesPerReplica = int(readEnvironmentVariable('ORDERWORKER_MESSAGES_PER_REPLICA', '200'))
param source = readEnvironmentVariable('ORDERWORKER_SOURCE', '')
param consumer = readEnvironmentVariable('ORDERWORKER_CONSUMER', '')
param inboxRecord = bool(readEnvironmentVariable(
  'ORDERWORKER_INBOX_RECORD',
  readEnvironmentVariable('ORDERWORKER_MARKERS', 'false')
))
param destinations = filter(
  map(
    concat(
      split(readEnvironmentVariable('ORDERWORKER_DESTINATION_QUEUES', ''), ','),
      split(readEnvironmentVariable('ORDERWORKER_DESTINATION_TOPICS', ''), ',')
    ),
    each => trim(each)
  ),
  each => !empty(each)
)
param logLevel = readEnvironmentVariable('ORDERWORKER_LOG_LEVEL', 'info')
param moreSettings = json(readEnvironmentVariable('ORDERWORKER_SETTINGS', '{}'))
param preflight = bool(readEnvironmentVariable('ORDERWORKER_PREFLIGHT', 'false'))
param otlpEndpoint = readEnvironmentVariable('ORDERWORKER_OTLP_ENDPOINT', '')
param otlpProtocol = readEnvironmentVariable('ORDERWORKER_OTLP_PROTOCOL', 'http/protobuf')
param otlpHeadersSecretUri = readEnvironmentVariable('ORDERWORKER_OTLP_HEADERS_SECRET_URI', '')
param ingress = readEnvironmentVariable('ORDERWORKER_INGRESS', 'none')
param deferral = bool(readEnvironmentVariable('ORDERWORKER_DEFERRAL', 'true'))
param vaultUris = json(readEnvironmentVariable('ORDERWORKER_SECRETS', '{}'))

param reviewClientId = readEnvironmentVariable('ORDERWORKER_REVIEW_CLIENT_ID', '')
param privateNetworking = bool(readEnvironmentVariable('ORDERWORKER_PRIVATE_NETWORKING', 'false'))
param destinationTopics = filter(
  map(split(readEnvironmentVariable('ORDERWORKER_DESTINATION_TOPICS', ''), ','), each => trim(each)),
  each => !empty(each)
)
