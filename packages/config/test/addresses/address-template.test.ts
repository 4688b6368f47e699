import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { fillTemplate } from '../../src/addresses/address-template.ts'

const machine = [
  { name: 'lo', address: '127.0.0.1', bits: 8 },
  { name: 'docker0', address: '172.17.0.1', bits: 16 },
  { name: 'eth10', address: '10.1.0.5', bits: 16 },
  { name: 'eth1', address: 'fe80::1', bits: 64 },
  { name: 'eth1', address: '2001:db8::5', bits: 64, isDefault: true },
  { name: 'eth1', address: '192.168.1.5', bits: 24, isDefault: true },
  { name: 'eth2', address: '203.0.113.7', bits: 24 }
]

it('fills in the usual templates', () => {
  for (const [template, address] of [
    ['{{ GetPrivateIP }}', '192.168.1.5'],
    ['{{GetPrivateIPs}}', '192.168.1.5 10.1.0.5 172.17.0.1'],
    ['{{ GetPublicInterfaces | include "type" "IPv4" | attr "address" }}', '203.0.113.7'],
    ['{{ GetPublicIP }}', '203.0.113.7'],
    ['{{ GetInterfaceIP "eth1" }}:9000', '192.168.1.5:9000'],
    ['127.0.0.1 {{- GetInterfaceIP `^dock` -}}', '127.0.0.1 172.17.0.1'],
    ['{{ GetPrivateInterfaces | include "network" "10.0.0.0/8" | attr "address" }}', '10.1.0.5'],
    ['{{ GetAllInterfaces | include "name" "^eth" | include "flags" "forwardable|up" | attr "address" }}', '10.1.0.5'],
    [
      '{{ GetPrivateInterfaces | exclude "name" "docker" | sort "address" | join "address" " " }}',
      '10.1.0.5 192.168.1.5'
    ],
    ['{{ GetDefaultInterfaces | sort "-type" | limit 1 | attr "address" }}', '2001:db8::5'],
    ['eth0', 'eth0']
  ] as const)
    assert.equal(fillTemplate(template, machine), address, template)
})

it('says what is wrong with a template', () => {
  for (const [template, message] of [
    ['{{ GetInterfaceIP "wlan0" }}', /finds no address\. This machine has lo=127\.0\.0\.1/],
    ['{{ GetPrivateIp }}', /function "GetPrivateIp"; known are GetPrivateIP/],
    ['{{ GetInterfaceIP }}', /takes 1 arguments, and has 0/],
    ['{{ GetAllInterfaces }}', /attr "address"/],
    ['{{ GetAllInterfaces | include "network" "ten" | attr "address" }}', /"ten" is not a network/],
    ['{{ GetInterfaceIP "(" }}', /"\(" is not a regular expression/],
    ['{{', /between \{\{ and \}\}/]
  ] as const)
    assert.throws(() => fillTemplate(template, machine), message)
})

it('gives a text or a RangeError for any pipeline', async () => {
  const word = fc.oneof(
    fc.constantFrom(
      '|',
      '|',
      'GetAllInterfaces',
      'GetInterfaceIP',
      'include',
      'sort',
      'limit',
      'attr',
      'constructor',
      '"name"',
      '"address"',
      '"("',
      '1'
    ),
    fc.string()
  )
  const isHandled = (words: string[]): boolean => {
    try {
      return typeof fillTemplate(`{{ ${words.join(' ')} }}`, machine) === 'string'
    } catch (error) {
      return error instanceof RangeError
    }
  }
  await fc.assert(fc.property(fc.array(word), isHandled), { numRuns: 300 })
})
