metadata description = 'Container registry with Entra ID authentication only.'

@description('Azure region.')
param location string

@description('Tags for every resource.')
param tags object

@description('Registry name.')
param registryName string

@description('Premium is needed for a private endpoint.')
@allowed(['Basic', 'Standard', 'Premium'])
param sku string

@description('Whether clients may connect from the internet. Disabled requires Premium.')
@allowed(['Enabled', 'Disabled'])
param publicNetworkAccess string

@description('Object ID of the platform identity, which pulls the image and runs the scaler.')
param platformPrincipalId string

@description('Whether to assign the role of the platform identity. False if the template of the app does.')
param appRoles bool = true

var acrPullRoleId = '7f951dda-4ed3-4680-a7ca-43fe172d538d'

resource registry 'Microsoft.ContainerRegistry/registries@2025-11-01' = {
  name: registryName
  location: location
  tags: tags
  sku: {
    name: sku
  }
  properties: {
    adminUserEnabled: false
    anonymousPullEnabled: false
    // The other mode, which is announced as the future default, ignores AcrPull and AcrPush.
    roleAssignmentMode: 'LegacyRegistryPermissions'
    publicNetworkAccess: publicNetworkAccess
  }
}

resource platformPulls 'Microsoft.Authorization/roleAssignments@2022-04-01' = if (appRoles) {
  name: guid(registry.id, platformPrincipalId, acrPullRoleId)
  scope: registry
  properties: {
    principalId: platformPrincipalId
    principalType: 'ServicePrincipal'
    roleDefinitionId: subscriptionResourceId('Microsoft.Authorization/roleDefinitions', acrPullRoleId)
  }
}

@description('Resource ID of the container registry.')
output registryId string = registry.id

@description('Registry host name.')
output loginServer string = registry.properties.loginServer
