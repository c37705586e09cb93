metadata description = 'Alerts on Service Bus metrics, the metrics of the store and the worker logs.'

import { queryFor } from 'queries.bicep'

@description('Azure region.')
param location string

@description('Tags for every resource.')
param tags object

@description('Resource ID of the action group to notify.')
param actionGroupId string

@description('Resource ID of the Log Analytics workspace.')
param workspaceId string

@description('Resource ID of the Service Bus namespace.')
param serviceBusId string

@description('Queue or topic name. Azure has no per-subscription metrics.')
param entityName string = queueName

@description('Resource ID of the Cosmos DB account. Not used with postgres.')
param cosmosId string = ''

@description('Resource ID and connection limit of the PostgreSQL server, if that is the store.')
param postgres { id: string, maxConnections: int }?

@description('Container apps whose logs are queried.')
param appNames string[] = [appName]

@description('Program name, used in resource names, alert names and telemetry. Letters, digits and single hyphens.')
param programName string = 'orderworker'

@description('Maximum size of the queue or topic, for the queue-filling alert.')
param queueMegabytes int = loadJsonContent('../limits.json').queue.maxSizeMegabytes

@description('Active message count that fires the backlog alert when exceeded for 15 minutes.')
param backlogMessages int

@description('Log destination of the Container Apps environment. It determines the table names.')
param logDestination 'azure-monitor' | 'log-analytics' = 'azure-monitor'

@description('Deprecated: use entityName.')
param queueName string = 'orders'

@description('Deprecated: use appNames.')
param appName string = 'ca-orderworker'

@description('A metric alert: it fires when every criterion holds over the window.')
type metricRule = {
  @description('Name of the rule.')
  name: string

  @description('Notification text.')
  description: string

  @description('0 critical, 1 error, 2 warning, 3 information.')
  @minValue(0)
  @maxValue(4)
  severity: int

  @description('Resource to monitor.')
  scope: string

  @description('Length of the window.')
  window: string

  @description('Conditions that must all be true.')
  criteria: metricCriterion[]
}

@description('One comparison of a metric.')
type metricCriterion = {
  @description('Metric namespace.')
  namespace:
    | 'Microsoft.ServiceBus/namespaces'
    | 'Microsoft.DocumentDB/databaseAccounts'
    | 'Microsoft.DBforPostgreSQL/flexibleServers'

  @description('Name of the metric.')
  metric: string

  @description('Aggregation over the window.')
  aggregation: 'Average' | 'Count' | 'Maximum' | 'Minimum' | 'Total'

  @description('Comparison with the threshold.')
  operator: 'GreaterThan' | 'LessThanOrEqual'

  @description('Threshold value.')
  threshold: int

  @description('Dimension filter.')
  dimension: { name: string, value: string }?
}

@description('An alert on log lines: it fires when the query finds more rows than the threshold.')
type logRule = {
  @description('Name of the rule.')
  name: string

  @description('Notification text.')
  description: string

  @description('0 critical, 1 error, 2 warning, 3 information.')
  @minValue(0)
  @maxValue(4)
  severity: int

  @description('KQL query. {app} is replaced with the container app name.')
  query: string

  @description('Length of the window.')
  window: string

  @description('Highest row count that does not fire.')
  @minValue(0)
  threshold: int

  @description('Whether the alert resolves automatically. Otherwise it notifies at most every ten minutes.')
  autoMitigate: bool
}

var onQueue = {
  name: 'EntityName'
  value: entityName
}

var queueRules metricRule[] = [
  {
    name: '${programName}-dead-letters'
    description: 'The dead-letter queue is not empty. Run deadletter list.'
    severity: 2
    scope: serviceBusId
    window: 'PT15M'
    criteria: [
      {
        namespace: 'Microsoft.ServiceBus/namespaces'
        metric: 'DeadletteredMessages'
        aggregation: 'Average'
        operator: 'GreaterThan'
        threshold: 0
        dimension: onQueue
      }
    ]
  }
  {
    name: '${programName}-backlog'
    description: 'The backlog has exceeded its threshold for 15 minutes.'
    severity: 2
    scope: serviceBusId
    window: 'PT15M'
    criteria: [
      {
        namespace: 'Microsoft.ServiceBus/namespaces'
        metric: 'ActiveMessages'
        aggregation: 'Minimum'
        operator: 'GreaterThan'
        threshold: backlogMessages
        dimension: onQueue
      }
    ]
  }
  {
    name: '${programName}-stalled'
    description: 'Messages keep arriving, but none was completed in 30 minutes.'
    severity: 1
    scope: serviceBusId
    window: 'PT30M'
    criteria: [
      {
        namespace: 'Microsoft.ServiceBus/namespaces'
        metric: 'ActiveMessages'
        aggregation: 'Minimum'
        operator: 'GreaterThan'
        threshold: 0
        dimension: onQueue
      }
      {
        namespace: 'Microsoft.ServiceBus/namespaces'
        // A message waiting for its retry counts as active. Requiring incoming messages excludes it.
        metric: 'IncomingMessages'
        aggregation: 'Total'
        operator: 'GreaterThan'
        threshold: 1
        dimension: onQueue
      }
      {
        namespace: 'Microsoft.ServiceBus/namespaces'
        metric: 'CompleteMessage'
        aggregation: 'Total'
        operator: 'LessThanOrEqual'
        threshold: 0
        dimension: onQueue
      }
    ]
  }
  {
    name: '${programName}-queue-filling'
    description: 'The queue is 75% full, including dead letters. A full queue rejects sends.'
    severity: 1
    scope: serviceBusId
    window: 'PT15M'
    criteria: [
      {
        namespace: 'Microsoft.ServiceBus/namespaces'
        metric: 'Size'
        aggregation: 'Average'
        operator: 'GreaterThan'
        threshold: queueMegabytes * 1024 * 1024 / 4 * 3
        dimension: onQueue
      }
    ]
  }
  {
    name: '${programName}-queue-throttled'
    description: 'Service Bus is throttling requests: the namespace has reached the limit of its tier.'
    severity: 3
    scope: serviceBusId
    window: 'PT15M'
    criteria: [
      {
        namespace: 'Microsoft.ServiceBus/namespaces'
        metric: 'ThrottledRequests'
        aggregation: 'Total'
        operator: 'GreaterThan'
        threshold: 10
        dimension: onQueue
      }
    ]
  }
]

var cosmosRules metricRule[] = [
  {
    name: '${programName}-store-throttled'
    description: 'Cosmos DB is throttling requests (429): the load exceeds the available throughput.'
    severity: 3
    scope: cosmosId
    window: 'PT15M'
    criteria: [
      {
        namespace: 'Microsoft.DocumentDB/databaseAccounts'
        metric: 'TotalRequests'
        aggregation: 'Count'
        operator: 'GreaterThan'
        threshold: 100
        dimension: {
          name: 'StatusCode'
          value: '429'
        }
      }
    ]
  }
]

var postgresRules metricRule[] = [
  {
    // The server becomes read-only at 95%, or below 5 GiB. On the smallest disk that is 84%.
    name: '${programName}-store-filling'
    description: 'The storage of the PostgreSQL server is 80% full. A nearly full server becomes read-only.'
    severity: 1
    scope: postgres.?id ?? ''
    window: 'PT15M'
    criteria: [
      {
        namespace: 'Microsoft.DBforPostgreSQL/flexibleServers'
        metric: 'storage_percent'
        aggregation: 'Average'
        operator: 'GreaterThan'
        threshold: 80
      }
    ]
  }
  {
    name: '${programName}-store-connections'
    description: 'The PostgreSQL server keeps using over 90% of its connections. At the limit it refuses new ones.'
    severity: 2
    scope: postgres.?id ?? ''
    window: 'PT15M'
    criteria: [
      {
        namespace: 'Microsoft.DBforPostgreSQL/flexibleServers'
        metric: 'active_connections'
        // Two revisions run during a release, and may briefly use every connection.
        aggregation: 'Average'
        operator: 'GreaterThan'
        threshold: (postgres.?maxConnections ?? 0) * 9 / 10
      }
    ]
  }
]

var metricRules = concat(queueRules, postgres == null ? cosmosRules : postgresRules)

var logRules logRule[] = [
  {
    // Shares its name and runbook with the metric rule, which covers the case of no running replica.
    name: '${programName}-stalled'
    description: 'Retries are repeatedly more than 5 minutes overdue. Run retries list.'
    severity: 1
    query: loadTextContent('../queries/stalled.kql')
    window: 'PT15M'
    threshold: 5
    autoMitigate: true
  }
  {
    name: '${programName}-content-conflict'
    description: 'A key was reused with different content. The first message is stored and the second is dead-lettered.'
    severity: 1
    query: loadTextContent('../queries/content-conflict.kql')
    window: 'PT15M'
    threshold: 0
    autoMitigate: false
  }
  {
    name: '${programName}-not-ready'
    description: 'A replica has been unready for more than 10 minutes. Its last not_ready log entry gives the cause.'
    severity: 1
    query: loadTextContent('../queries/not-ready.kql')
    window: 'PT6H'
    threshold: 0
    autoMitigate: true
  }
  {
    name: '${programName}-store-outage'
    description: 'The store has been unavailable for 10 minutes, or keeps failing. Messages stay in the queue.'
    severity: 2
    query: loadTextContent('../queries/store-outage.kql')
    window: 'PT1H'
    threshold: 0
    autoMitigate: true
  }
  {
    name: '${programName}-dependency-outage'
    description: 'A dependency of the handler remains unavailable. Its messages wait, and its requests fail.'
    severity: 2
    query: loadTextContent('../queries/dependency-outage.kql')
    window: 'PT6H'
    threshold: 0
    autoMitigate: true
  }
  {
    name: '${programName}-outbox-waiting'
    description: 'Committed outgoing messages have been unsent for more than 15 minutes. Run outbox list.'
    severity: 2
    query: loadTextContent('../queries/outbox-waiting.kql')
    window: 'PT15M'
    threshold: 0
    autoMitigate: true
  }
  {
    name: '${programName}-outbox-sweep-failed'
    description: 'The relay cannot search for unsent outgoing messages, so they may wait unnoticed.'
    severity: 2
    query: loadTextContent('../queries/outbox-sweep-failed.kql')
    window: 'PT15M'
    threshold: 5
    autoMitigate: true
  }
  {
    name: '${programName}-session-stopped'
    description: 'A session waits for its dead letter to be reprocessed or discarded.'
    severity: 2
    query: loadTextContent('../queries/session-stopped.kql')
    window: 'PT15M'
    threshold: 0
    autoMitigate: false
  }
  {
    name: '${programName}-uncommitted-call'
    description: 'An external call was made, or may have been, and no commit records its result.'
    severity: 2
    query: loadTextContent('../queries/uncommitted-call.kql')
    window: 'PT15M'
    threshold: 0
    autoMitigate: false
  }
  {
    name: '${programName}-requests-failing'
    description: 'Requests are failing because of a store outage or a fault of the program.'
    severity: 1
    query: loadTextContent('../queries/requests-failing.kql')
    window: 'PT15M'
    threshold: 5
    autoMitigate: true
  }
  {
    // Senders may retry only once an hour, so the window is long.
    name: '${programName}-webhooks-refused'
    description: 'A route refuses webhooks as unauthenticated and accepts none. Its secret is probably wrong.'
    severity: 2
    query: loadTextContent('../queries/webhooks-refused.kql')
    window: 'PT6H'
    threshold: 0
    autoMitigate: true
  }
  {
    name: '${programName}-redelivery'
    description: 'Messages keep being abandoned or losing their lock. Each redelivery counts towards the delivery limit.'
    severity: 3
    query: loadTextContent('../queries/redelivery.kql')
    window: 'PT15M'
    threshold: 0
    autoMitigate: true
  }
  {
    name: '${programName}-scaler-failed'
    description: 'The scaler cannot read the queue length, so no replica starts. The usual cause is a missing role.'
    severity: 1
    query: loadTextContent('../queries/scaler-failed.kql')
    window: 'PT30M'
    threshold: 0
    autoMitigate: true
  }
  {
    // The metric RestartCount never falls while a replica lives, so an alert on it would not resolve.
    name: '${programName}-restarts'
    description: 'A replica keeps restarting after a crash, an out-of-memory kill or a failed liveness probe.'
    severity: 2
    query: loadTextContent('../queries/restarts.kql')
    window: 'PT1H'
    threshold: 0
    autoMitigate: true
  }
]

resource metricAlerts 'Microsoft.Insights/metricAlerts@2026-01-01' = [
  for rule in metricRules: {
    name: rule.name
    location: 'global'
    tags: tags
    properties: {
      description: rule.description
      severity: rule.severity
      enabled: true
      scopes: [rule.scope]
      evaluationFrequency: 'PT5M'
      windowSize: rule.window
      autoMitigate: true
      criteria: {
        'odata.type': 'Microsoft.Azure.Monitor.SingleResourceMultipleMetricCriteria'
        allOf: map(rule.criteria, (criterion, i) => {
          criterionType: 'StaticThresholdCriterion'
          name: 'criterion-${i}'
          metricNamespace: criterion.namespace
          metricName: criterion.metric
          timeAggregation: criterion.aggregation
          operator: criterion.operator
          threshold: criterion.threshold
          dimensions: criterion.?dimension == null
            ? []
            : [{ name: criterion.dimension!.name, operator: 'Include', values: [criterion.dimension!.value] }]
        })
      }
      actions: [
        {
          actionGroupId: actionGroupId
        }
      ]
    }
  }
]

resource logAlerts 'Microsoft.Insights/scheduledQueryRules@2026-03-01' = [
  for rule in logRules: {
    name: rule.name
    location: location
    tags: tags
    kind: 'LogAlert'
    properties: {
      displayName: rule.name
      description: rule.description
      severity: rule.severity
      enabled: true
      scopes: [workspaceId]
      evaluationFrequency: 'PT5M'
      windowSize: rule.window
      autoMitigate: rule.autoMitigate
      // Windows overlap to catch late ingestion. The mute period is no longer than the overlap, so
      // entries logged during it are still reported.
      muteActionsDuration: rule.autoMitigate ? null : 'PT10M'
      // A new workspace has no tables until the first entry arrives.
      skipQueryValidation: true
      criteria: {
        allOf: [
          {
            query: queryFor(rule.query, appNames, logDestination)
            timeAggregation: 'Count'
            operator: 'GreaterThan'
            threshold: rule.threshold
            failingPeriods: {
              numberOfEvaluationPeriods: 1
              minFailingPeriodsToAlert: 1
            }
          }
        ]
      }
      actions: {
        actionGroups: [actionGroupId]
      }
    }
  }
]
