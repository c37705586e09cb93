metadata description = 'Prepares an existing flexible server for one program, and checks its connection limit.'

import { checkedLimit } from 'postgres-settings.bicep'

@description('Server name.')
param serverName string

@description('Database name. The database is created if it is missing.')
param databaseName string

@description('Name of the managed identity that becomes an administrator.')
param administratorName string

@description('Object ID of that identity.')
param administratorId string

@description('Turns on PgBouncer. False leaves it as it is, because other programs may use it.')
param pgBouncer bool

@description('Maximum replica count.')
param maxReplicas int

@description('Connections that one replica may open.')
param connectionsPerReplica int

resource server 'Microsoft.DBforPostgreSQL/flexibleServers@2025-08-01' existing = {
  name: serverName
}

// A server accepts one change at a time, so each of these waits for the one before it.
@onlyIfNotExists()
resource administrator 'Microsoft.DBforPostgreSQL/flexibleServers/administrators@2025-08-01' = {
  parent: server
  name: administratorId
  properties: { principalName: administratorName, principalType: 'ServicePrincipal', tenantId: tenant().tenantId }
}

@onlyIfNotExists()
resource database 'Microsoft.DBforPostgreSQL/flexibleServers/databases@2025-08-01' = {
  parent: server
  name: databaseName
  properties: { charset: 'UTF8', collation: 'en_US.utf8' }
  dependsOn: [administrator]
}

resource pooling 'Microsoft.DBforPostgreSQL/flexibleServers/configurations@2025-08-01' = if (pgBouncer) {
  parent: server
  name: 'pgbouncer.enabled'
  properties: {
    source: 'user-override'
    value: server.sku.tier == 'Burstable'
      ? fail('A burstable server has no PgBouncer. Set pgBouncer to false, or use a general purpose size.')
      : 'true'
  }
  dependsOn: [database]
}

// The size does not determine these limits: they can be set, and stay as they are after a resize.
resource serverLimit 'Microsoft.DBforPostgreSQL/flexibleServers/configurations@2025-08-01' existing = {
  parent: server
  name: 'max_connections'
}

resource poolLimit 'Microsoft.DBforPostgreSQL/flexibleServers/configurations@2025-08-01' existing = if (pgBouncer) {
  parent: server
  name: 'pgbouncer.max_client_conn'
  dependsOn: [pooling]
}

// Azure reserves 15 for replication and monitoring.
var userConnections = int(serverLimit.properties.value) - 15

@description('Connections that the server accepts from its users.')
output userConnections int = userConnections

@description('Connections that the port of the worker accepts. The deployment fails here if they are too few.')
output clientConnections int = checkedLimit(
  pgBouncer ? int(poolLimit!.properties.value) : userConnections,
  maxReplicas,
  connectionsPerReplica
)
