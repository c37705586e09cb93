metadata description = 'Log Analytics workspace and action group.'

@description('Azure region.')
param location string

@description('Tags for every resource.')
param tags object

@description('Name of the Log Analytics workspace.')
param workspaceName string

@description('Name of the Application Insights resource.')
param applicationInsightsName string

@description('Sends traces and logs to Application Insights through the Container Apps OpenTelemetry agent (preview, gRPC only).')
param telemetryAgent bool

@description('Name of the action group.')
param actionGroupName string

@description('Action group name shown in SMS and email.')
@maxLength(12)
param actionGroupShortName string = 'orderworker'

@description('Email addresses to notify. If empty, alerts appear only in the portal.')
param alertEmails string[]

@description('Log retention in days.')
@minValue(30)
@maxValue(730)
param logRetentionDays int

@description('Daily log ingestion cap in GB, or -1 for none. Log alerts see nothing once it is reached.')
param logDailyQuotaGb int

resource workspace 'Microsoft.OperationalInsights/workspaces@2026-03-01' = {
  name: workspaceName
  location: location
  tags: tags
  properties: {
    sku: {
      name: 'PerGB2018'
    }
    retentionInDays: logRetentionDays
    workspaceCapping: {
      dailyQuotaGb: logDailyQuotaGb
    }
    features: {
      disableLocalAuth: true
      enableLogAccessUsingOnlyResourcePermissions: true
    }
  }
}

resource applicationInsights 'Microsoft.Insights/components@2020-02-02' = if (telemetryAgent) {
  name: applicationInsightsName
  location: location
  tags: tags
  kind: 'other'
  properties: {
    Application_Type: 'other'
    WorkspaceResourceId: workspace.id
    // The Container Apps agent does not support managed identities.
    DisableLocalAuth: false
  }
}

resource actionGroup 'Microsoft.Insights/actionGroups@2023-01-01' = {
  name: actionGroupName
  location: 'global'
  tags: tags
  properties: {
    groupShortName: actionGroupShortName
    enabled: true
    emailReceivers: map(alertEmails, (address, i) => {
      name: 'email-${i}'
      emailAddress: address
      useCommonAlertSchema: true
    })
  }
}

@description('Resource ID of the Log Analytics workspace.')
output workspaceId string = workspace.id

@description('Resource ID of the action group to notify.')
output actionGroupId string = actionGroup.id
