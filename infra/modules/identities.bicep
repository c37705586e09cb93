metadata description = 'Two identities: one for the code, one for the platform that runs it.'

@description('Azure region.')
param location string

@description('Tags for every resource.')
param tags object

@description('Name of the identity that the code uses.')
param workerIdentityName string

@description('Name of the identity that pulls the image and reads the queue length.')
param platformIdentityName string

resource worker 'Microsoft.ManagedIdentity/userAssignedIdentities@2024-11-30' = {
  name: workerIdentityName
  location: location
  tags: tags
}

// The scaler needs the Manage permission. A separate identity keeps it away from application code.
resource platform 'Microsoft.ManagedIdentity/userAssignedIdentities@2024-11-30' = {
  name: platformIdentityName
  location: location
  tags: tags
}

@description('Object ID of the worker identity.')
output workerPrincipalId string = worker.properties.principalId

@description('Client ID of the worker identity.')
output workerClientId string = worker.properties.clientId

@description('Object ID of the platform identity, which pulls the image and runs the scaler.')
output platformPrincipalId string = platform.properties.principalId
