metadata description = 'Azure Database for PostgreSQL flexible server with Entra ID authentication only.'

@description('Azure region.')
param location string

@description('Tags for every resource.')
param tags object

@description('Server name.')
param serverName string

@description('Compute size, such as Standard_D2ds_v5.')
param sku string

@description('Major PostgreSQL version.')
param version string

@description('Storage in GiB.')
param storageGb int

@description('Placement of a synchronous standby.')
param highAvailability 'Disabled' | 'SameZone' | 'ZoneRedundant'

@description('Whether clients may connect without a private endpoint.')
param publicNetworkAccess 'Enabled' | 'Disabled'

@description('Whether the server is locked against deletion.')
param deleteLock bool

var tiers = { Standard_B: 'Burstable', Standard_D: 'GeneralPurpose', Standard_E: 'MemoryOptimized' }
var tier = tiers[?take(sku, 10)] ?? fail('serverSku must start with Standard_B, Standard_D or Standard_E: ${sku}')

var standby = tier == 'Burstable' && highAvailability != 'Disabled'
  ? fail('A burstable server has no high availability. Set serverSku to Standard_D2ds_v5 or larger.')
  : highAvailability

// Administrators and databases are added by a later deployment. Azure often rejects them directly
// after it has created or updated the server.
resource server 'Microsoft.DBforPostgreSQL/flexibleServers@2025-08-01' = {
  name: serverName
  location: location
  tags: tags
  sku: { name: sku, tier: tier }
  properties: {
    version: version
    authConfig: { activeDirectoryAuth: 'Enabled', passwordAuth: 'Disabled', tenantId: tenant().tenantId }
    storage: { storageSizeGB: storageGb, autoGrow: 'Enabled' }
    backup: { backupRetentionDays: 7 }
    highAvailability: { mode: standby }
    network: { publicNetworkAccess: publicNetworkAccess }
  }
}

// Without a virtual network, replicas have no fixed outbound address. This range stands for every
// address in Azure, also those of other customers.
resource fromAzure 'Microsoft.DBforPostgreSQL/flexibleServers/firewallRules@2025-08-01' = if (publicNetworkAccess == 'Enabled') {
  parent: server
  name: 'azure-services'
  properties: { startIpAddress: '0.0.0.0', endIpAddress: '0.0.0.0' }
}

resource lock 'Microsoft.Authorization/locks@2020-05-01' = if (deleteLock) {
  name: 'no-deletion'
  scope: server
  properties: {
    level: 'CanNotDelete'
    notes: 'Deleting the server deletes the inbox and the tables of the handler.'
  }
  dependsOn: [fromAzure]
}
