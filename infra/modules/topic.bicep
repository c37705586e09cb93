metadata description = 'A topic with one subscription per consumer, and role assignments. Uses the queue limits.'

@description('Service Bus namespace name.')
param namespaceName string

@description('Topic name.')
param topicName string

@description('Subscriptions, one for each consumer.')
param subscriptionNames string[]

@description('Whether the queue or subscription requires sessions. Fixed when the entity is created.')
param sessions bool

@description('A role assignment.')
type grant = {
  @description('Object ID of the principal.')
  principalId: string

  @description('Principal type.')
  principalType: 'User' | 'Group' | 'ServicePrincipal'

  @description('ID of a built-in role.')
  roleId: string
}

@description('Roles on each subscription.')
param subscriptionGrants grant[]

@description('Role assignments on the topic, inherited by its subscriptions.')
param topicGrants grant[]

var limits = loadJsonContent('../limits.json')

resource namespace 'Microsoft.ServiceBus/namespaces@2026-01-01' existing = {
  name: namespaceName
}

resource topic 'Microsoft.ServiceBus/namespaces/topics@2026-01-01' = {
  parent: namespace
  name: topicName
  properties: {
    defaultMessageTimeToLive: limits.queue.messageTimeToLive.iso8601
    requiresDuplicateDetection: true
    duplicateDetectionHistoryTimeWindow: limits.queue.duplicateDetectionWindow.iso8601
    enablePartitioning: false
    // Otherwise the Standard tier may reorder messages on their way into a subscription.
    supportOrdering: true
    maxSizeInMegabytes: limits.queue.maxSizeMegabytes
  }
}

resource subscriptions 'Microsoft.ServiceBus/namespaces/topics/subscriptions@2026-01-01' = [
  for name in subscriptionNames: {
    parent: topic
    name: name
    properties: {
      lockDuration: limits.queue.lockDuration.iso8601
      maxDeliveryCount: limits.queue.maxDeliveryCount
      defaultMessageTimeToLive: limits.queue.messageTimeToLive.iso8601
      deadLetteringOnMessageExpiration: true
      // Otherwise a filter error drops the message.
      deadLetteringOnFilterEvaluationExceptions: true
      requiresSession: sessions
    }
  }
]

var onSubscriptions = flatten(map(
  range(0, length(subscriptionNames)),
  i => map(subscriptionGrants, each => { subscription: i, grant: each })
))

resource subscriptionRoles 'Microsoft.Authorization/roleAssignments@2022-04-01' = [
  for each in onSubscriptions: {
    name: guid(topic.id, subscriptionNames[each.subscription], each.grant.principalId, each.grant.roleId)
    scope: subscriptions[each.subscription]
    properties: {
      principalId: each.grant.principalId
      principalType: each.grant.principalType
      roleDefinitionId: subscriptionResourceId('Microsoft.Authorization/roleDefinitions', each.grant.roleId)
    }
  }
]

resource topicRoles 'Microsoft.Authorization/roleAssignments@2022-04-01' = [
  for each in topicGrants: {
    name: guid(topic.id, each.principalId, each.roleId)
    scope: topic
    properties: {
      principalId: each.principalId
      principalType: each.principalType
      roleDefinitionId: subscriptionResourceId('Microsoft.Authorization/roleDefinitions', each.roleId)
    }
  }
]
