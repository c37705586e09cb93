using '../postgres.bicep'

param programName = 'billing'
param operatorPrincipalId = '11111111-1111-1111-1111-111111111111'
