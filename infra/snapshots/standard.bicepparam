using '../main.bicep'

// The defaults of main.bicep, with time- and location-dependent values pinned.
param environmentName = 'standard'
param location = 'westeurope'
