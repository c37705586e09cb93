metadata description = 'Virtual network and private DNS zones.'

import { clouds, postgresSuffixes } from '../names.bicep'

@description('Azure region.')
param location string

@description('Tags for every resource.')
param tags object

@description('Name of the virtual network.')
param networkName string

@description('Address range of the network, a /24 or larger. The environment takes the first 128 addresses, private endpoints the next 128.')
param addressPrefix string

@description('Store that gets a DNS zone.')
param store 'cosmos' | 'postgres' = 'cosmos'

resource network 'Microsoft.Network/virtualNetworks@2025-09-01' = {
  name: networkName
  location: location
  tags: tags
  properties: {
    addressSpace: {
      addressPrefixes: [addressPrefix]
    }
    subnets: [
      {
        name: 'environment'
        properties: {
          addressPrefix: cidrSubnet(addressPrefix, 25, 0)
          delegations: [
            {
              name: 'container-apps'
              properties: {
                serviceName: 'Microsoft.App/environments'
              }
            }
          ]
        }
      }
      {
        name: 'endpoints'
        properties: {
          addressPrefix: cidrSubnet(addressPrefix, 25, 1)
        }
      }
    ]
  }

  resource environmentSubnet 'subnets' existing = {
    name: 'environment'
  }

  resource endpointSubnet 'subnets' existing = {
    name: 'endpoints'
  }
}

var zoneNames = [
  'privatelink.${clouds[environment().name].serviceBus}'
  'privatelink.${store == 'postgres' ? postgresSuffixes[environment().name] : clouds[environment().name].cosmos}'
  'privatelink${environment().suffixes.acrLoginServer}'
]

resource zones 'Microsoft.Network/privateDnsZones@2024-06-01' = [
  for zoneName in zoneNames: {
    name: zoneName
    location: 'global'
    tags: tags
  }
]

resource links 'Microsoft.Network/privateDnsZones/virtualNetworkLinks@2024-06-01' = [
  for (zoneName, i) in zoneNames: {
    parent: zones[i]
    name: networkName
    location: 'global'
    tags: tags
    properties: {
      registrationEnabled: false
      virtualNetwork: {
        id: network.id
      }
    }
  }
]

@description('Resource ID of the Container Apps subnet.')
output environmentSubnetId string = network::environmentSubnet.id

@description('Resource ID of the private endpoint subnet.')
output endpointSubnetId string = network::endpointSubnet.id

@description('Resource ID of the Service Bus DNS zone.')
output serviceBusZoneId string = zones[0].id

@description('Resource ID of the DNS zone of the store.')
output storeZoneId string = zones[1].id

@description('The same as storeZoneId.')
output cosmosZoneId string = zones[1].id

@description('Resource ID of the registry DNS zone.')
output registryZoneId string = zones[2].id
