metadata description = 'Monthly budget for the resource group, with a notification when it is nearly spent.'

@description('Name of the budget.')
param budgetName string

@description('Monthly amount in the billing currency.')
param amount int

@description('First day of the month in which the budget is created, such as 2026-01-01. Required with a budget. Azure does not allow it to change.')
param startDate string

@description('Resource ID of the action group to notify.')
param actionGroupId string

@description('Additional email addresses to notify.')
param emails string[]

resource budget 'Microsoft.Consumption/budgets@2026-06-01' = {
  name: budgetName
  properties: {
    category: 'Cost'
    amount: amount
    timeGrain: 'Monthly'
    timePeriod: {
      startDate: empty(startDate)
        ? fail('budgetStartDate is empty: set ORDERWORKER_BUDGET_START to the first day of this month, such as 2026-01-01, and keep it.')
        : startDate
    }
    notifications: {
      actual80: {
        enabled: true
        operator: 'GreaterThanOrEqualTo'
        threshold: 80
        thresholdType: 'Actual'
        contactEmails: emails
        contactGroups: [actionGroupId]
      }
      forecast100: {
        enabled: true
        operator: 'GreaterThanOrEqualTo'
        threshold: 100
        thresholdType: 'Forecasted'
        contactEmails: emails
        contactGroups: [actionGroupId]
      }
    }
  }
}
