metadata description = 'Container Apps environment; logs go to the workspace without a shared key.'

@description('Azure region.')
param location string

@description('Tags for every resource.')
param tags object

@description('Name of the environment.')
param managedEnvironmentName string

@description('Whether the environment uses a virtual network with private endpoints. Requires Premium Service Bus and registry tiers.')
param privateNetworking bool

@description('Subnet for private networking.')
param subnetId string

@description('Whether to use availability zones. For replicas this requires private networking and is fixed at creation.')
param zoneRedundant bool

@description('Resource ID of the Log Analytics workspace.')
param workspaceId string

@description('Name of the Application Insights resource that the telemetry agent sends to. Empty: no agent.')
param applicationInsightsName string

var telemetryAgent = !empty(applicationInsightsName)

var commonProperties = {
  // Without a workload profile, this would be a legacy environment that lacks some identity settings.
  workloadProfiles: [
    {
      name: 'Consumption'
      workloadProfileType: 'Consumption'
    }
  ]
  appLogsConfiguration: {
    destination: 'azure-monitor'
  }
  zoneRedundant: zoneRedundant
  vnetConfiguration: privateNetworking
    ? {
        infrastructureSubnetId: subnetId
        internal: true
      }
    : null
  publicNetworkAccess: privateNetworking ? 'Disabled' : 'Enabled'
}

resource managedEnvironment 'Microsoft.App/managedEnvironments@2026-01-01' = if (!telemetryAgent) {
  name: managedEnvironmentName
  location: location
  tags: tags
  properties: commonProperties
}

resource applicationInsights 'Microsoft.Insights/components@2020-02-02' existing = if (telemetryAgent) {
  name: applicationInsightsName
}

#disable-next-line use-recent-api-versions // only preview versions support the telemetry agent
resource managedEnvironmentWithAgent 'Microsoft.App/managedEnvironments@2025-10-02-preview' = if (telemetryAgent) {
  name: managedEnvironmentName
  location: location
  tags: tags
  properties: union(commonProperties, {
    appInsightsConfiguration: {
      connectionString: applicationInsights!.properties.ConnectionString
    }
    // Application Insights accepts traces and logs from the agent, but not metrics.
    openTelemetryConfiguration: {
      tracesConfiguration: {
        destinations: ['appInsights']
      }
      logsConfiguration: {
        destinations: ['appInsights']
      }
    }
  })
}

#disable-next-line use-recent-api-versions // the only stable version lacks dedicated tables
resource diagnostics 'Microsoft.Insights/diagnosticSettings@2021-05-01-preview' = {
  name: 'workspace'
  scope: managedEnvironment
  properties: {
    workspaceId: workspaceId
    logAnalyticsDestinationType: 'Dedicated'
    logs: [
      {
        category: 'ContainerAppConsoleLogs'
        enabled: true
      }
      {
        category: 'ContainerAppSystemLogs'
        enabled: true
      }
    ]
  }
  dependsOn: [managedEnvironmentWithAgent]
}
