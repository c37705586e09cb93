metadata description = 'The worker container app and its scale rules.'

import { containerSecrets, containerVariables, sharedWorkload } from 'settings.bicep'

@description('Container app name.')
param appName string

@description('Tags for every resource.')
param tags object

@description('Additional tags for the container app.')
param appTags object = {}

@description('Image, placement and identities.')
param workload sharedWorkload

@description('Environment variables by name.')
param settings object

@description('Secret values by variable name.')
@secure()
param secretValues object = {}

@description('Registry host name.')
param registryServer string

@description('Client ID of the worker identity.')
param workerClientId string

@description('Service Bus namespace name.')
param namespaceName string

@description('Replica size: 0.25, 0.5 or 1 core, with 2 GiB per core.')
param size 'small' | 'medium' | 'large'

@description('Minimum replica count. Raised to 1 if there are destinations, so the outbox always drains.')
param minReplicas int

@description('Maximum replica count.')
param maxReplicas int

@description('Backlog per replica that the scaler targets. The capacity command suggests a value.')
param messagesPerReplica int

@description('Runs check as an init container, so a replica starts only if it passes.')
param preflight bool

@description('Exposes the HTTP routes of the program inside the environment (internal) or beyond it (external). The program must authenticate requests itself.')
param ingress 'none' | 'internal' | 'external' = 'none'

@description('Deprecated: alerts.bicep has the restart alert.')
#disable-next-line no-unused-params
param programName string = ''

@description('Deprecated: alerts.bicep has the restart alert.')
#disable-next-line no-unused-params
param actionGroupId string = ''

var limits = loadJsonContent('../limits.json')
var chosenSize = limits.sizes[size]
var servesHttp = ingress != 'none'
var sourceArgs = empty(workload.source) ? [] : ['--source', workload.source]

// The ingress applies to old revisions too, so changing this port would interrupt a running app.
var httpPort = 8081

// The revision would look healthy although the ingress cannot reach it, or never become ready.
func listenAddress(settings object, variable string, port int) string =>
  contains([':${port}', '0.0.0.0:${port}', '[::]:${port}'], settings[?variable] ?? ':${port}')
    ? settings[?variable] ?? ':${port}'
    : fail('${variable} is ${settings[variable]}, but Container Apps connects to port ${port}. Remove the setting: the template sets it.')

var environmentVariables = containerVariables(
  {
    // Without a client ID the token endpoint looks for a system-assigned identity.
    AZURE_CLIENT_ID: workerClientId
    // Without a limit the heap grows until the container is killed.
    GOMEMLIMIT: chosenSize.goMemoryLimit
    ...settings
    WORKER_HEALTH_ADDRESS: listenAddress(settings, 'WORKER_HEALTH_ADDRESS', limits.worker.healthPort)
    ...(servesHttp ? { WORKER_HTTP_ADDRESS: listenAddress(settings, 'WORKER_HTTP_ADDRESS', httpPort) } : {})
  },
  workload
)

// The scaler sees only the input. The outbox relay, its alert and HTTP routes need a running replica.
var replicaFloor = max(minReplicas, empty(settings.?WORKER_DESTINATIONS ?? '') && !servesHttp ? 0 : 1)

// Deferred messages are reported to count as active, which keeps a replica running. That is not
// documented, so an hourly start ensures that they are retried either way.
var wakeRules = replicaFloor == 0 && contains(settings, 'WORKER_RETRY_DEFER')
  ? [
      {
        name: 'deferred-retries'
        custom: {
          type: 'cron'
          metadata: { timezone: 'Etc/UTC', start: '0 * * * *', end: '5 * * * *', desiredReplicas: '1' }
        }
      }
    ]
  : []

// Container Apps adds its default HTTP rule only to an app without rules. Despite its name, the
// threshold is requests per second and replica.
var httpRules = servesHttp ? [{ name: 'http-requests', http: { metadata: { concurrentRequests: '50' } } }] : []

// KEDA assumes the public cloud unless told otherwise.
var scalerCloud = endsWith(settings.SERVICEBUS_NAMESPACE_FQDN, '.chinacloudapi.cn')
  ? { cloud: 'AzureChinaCloud' }
  : endsWith(settings.SERVICEBUS_NAMESPACE_FQDN, '.usgovcloudapi.net') ? { cloud: 'AzureUSGovernmentCloud' } : {}

resource app 'Microsoft.App/containerApps@2026-01-01' = {
  name: appName
  location: workload.location
  tags: union(tags, appTags)
  identity: {
    type: 'UserAssigned'
    userAssignedIdentities: {
      '${workload.workerIdentityId}': {}
      '${workload.platformIdentityId}': {}
    }
  }
  properties: {
    environmentId: workload.environmentId
    workloadProfileName: workload.workloadProfileName
    configuration: {
      // In any other mode an old revision would keep consuming.
      activeRevisionsMode: 'Single'
      ...(servesHttp ? { ingress: { external: ingress == 'external', targetPort: httpPort, allowInsecure: false } } : {})
      registries: [
        {
          server: registryServer
          identity: workload.platformIdentityId
        }
      ]
      identitySettings: [
        {
          identity: workload.platformIdentityId
          lifecycle: 'None'
        }
        {
          identity: workload.workerIdentityId
          lifecycle: preflight ? 'All' : 'Main'
        }
      ]
      secrets: containerSecrets(workload, secretValues)
    }
    template: {
      // Longer than the drain timeout, so a replica can release its messages. An earlier kill only
      // costs them a delivery.
      terminationGracePeriodSeconds: limits.worker.terminationGraceSeconds
      initContainers: preflight
        ? [
            {
              name: 'check'
              image: workload.image
              args: concat(['check'], sourceArgs)
              env: environmentVariables
              resources: {
                cpu: json(chosenSize.cpu)
                memory: chosenSize.memory
              }
            }
          ]
        : []
      containers: [
        {
          name: 'worker'
          image: workload.image
          args: concat(['run'], sourceArgs)
          env: environmentVariables
          resources: {
            cpu: json(chosenSize.cpu)
            memory: chosenSize.memory
          }
          // On a quarter core, large messages can delay a probe response by seconds.
          probes: [
            {
              type: 'Startup'
              httpGet: {
                path: limits.worker.livenessPath
                port: limits.worker.healthPort
              }
              periodSeconds: 3
              timeoutSeconds: 10
              failureThreshold: 10
            }
            {
              // Independent of the store, or an outage would restart every replica in a loop.
              type: 'Liveness'
              httpGet: {
                path: limits.worker.livenessPath
                port: limits.worker.healthPort
              }
              periodSeconds: 15
              timeoutSeconds: 10
              failureThreshold: 4
            }
            {
              // Holds back a new revision until it can use the queue and the store. It then stays
              // successful, because Container Apps may restart an unready replica.
              type: 'Readiness'
              httpGet: {
                path: '${limits.worker.readinessPath}?latch'
                port: limits.worker.healthPort
              }
              periodSeconds: 5
              timeoutSeconds: 10
              failureThreshold: 3
            }
          ]
        }
      ]
      scale: {
        minReplicas: replicaFloor
        maxReplicas: maxReplicas
        pollingInterval: limits.scale.pollingIntervalSeconds
        cooldownPeriod: limits.scale.cooldownSeconds
        rules: [
          {
            name: 'queue-length'
            custom: {
              type: 'azure-servicebus'
              identity: workload.platformIdentityId
              // All values are strings; the namespace is the short name, to which the scaler adds the suffix.
              metadata: union(
                {
                  namespace: namespaceName
                  messageCount: string(messagesPerReplica)
                  activationMessageCount: string(limits.scale.activationMessages)
                },
                empty(workload.entity.topicName)
                  ? { queueName: workload.entity.queueName }
                  : { topicName: workload.entity.topicName, subscriptionName: workload.entity.subscriptionName },
                scalerCloud
              )
            }
          }
          ...wakeRules
          ...httpRules
        ]
      }
    }
  }
}

@description('Name of the deployed revision.')
output revisionName string = app.properties.latestRevisionName

@description('URL of the HTTP routes, or empty.')
output url string = servesHttp ? 'https://${app.properties.configuration.ingress.fqdn}' : ''
