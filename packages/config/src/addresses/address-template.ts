/**
 * Evaluates the address templates that Consul accepts, such as `{{ GetPrivateIP }}`. They have the syntax of
 * hashicorp/go-sockaddr: a function lists addresses of this machine, and a pipeline filters and sorts that list. Go's
 * variables, conditions and loops are not supported.
 */

import { BlockList, isIP } from 'node:net'
import {
  isContainerBridge,
  isLinkLocalIp,
  isLoopbackIp,
  isPrivateIpv4,
  type MachineAddress,
  machineAddresses
} from '@quorate/base'
import { parseRange } from './address-range.ts'

type Machine = readonly MachineAddress[]
type Test = (one: MachineAddress) => boolean
type Table<T> = Readonly<Record<string, T>>

const isForwardable: Test = ({ address }) => !isLoopbackIp(address) && !isLinkLocalIp(address)
const isPrivate: Test = ({ address }) => isPrivateIpv4(address) || /^f[cd][\da-f]{2}:/i.test(address)
const isPublic: Test = (one) => isForwardable(one) && !isPrivate(one)

function lookUp<T>(table: Table<T>, kind: string, name: string): T {
  if (Object.hasOwn(table, name)) return table[name] as T
  throw new RangeError(
    `the template has the ${kind} ${JSON.stringify(name)}; known are ${Object.keys(table).join(', ')}`
  )
}

function inNetwork(text: string): Test {
  const range = parseRange(text)
  if (range === undefined) throw new RangeError(`${JSON.stringify(text)} is not a network such as 10.0.0.0/8`)
  const list = new BlockList()
  list.addSubnet(range.address, range.bits, range.family)
  return ({ address }) => `ipv${isIP(address)}` === range.family && list.check(address, range.family)
}

function pattern(text: string): RegExp {
  try {
    return new RegExp(text)
  } catch (error) {
    throw new RangeError(`${JSON.stringify(text)} is not a regular expression`, { cause: error })
  }
}

/** Makes a selector accept alternatives that are separated by `|`. An address passes if it matches any of them. */
const anyOf =
  (testOf: (text: string) => Test) =>
  (text: string): Test => {
    const tests = text.split('|').map((part) => testOf(part.trim().toLowerCase()))
    return (one) => tests.some((test) => test(one))
  }

const flags: Table<Test> = {
  // Node.js lists only interfaces that are up.
  up: () => true,
  down: () => false,
  loopback: ({ address }) => isLoopbackIp(address),
  'link-local unicast': ({ address }) => isLinkLocalIp(address),
  'global unicast': isForwardable,
  forwardable: isForwardable
}
const types: Table<Test> = {
  ip: () => true,
  ipv4: ({ address }) => isIP(address) === 4,
  ipv6: ({ address }) => isIP(address) === 6
}
const rfcs: Table<Test> = {
  1918: (one) => isPrivateIpv4(one.address) && !one.address.startsWith('100.'),
  4193: (one) => isPrivate(one) && isIP(one.address) === 6,
  6598: (one) => isPrivateIpv4(one.address) && one.address.startsWith('100.'),
  6890: (one) => !isPublic(one)
}
const selectors: Table<(text: string) => Test> = {
  name: (text) => (one) => pattern(text).test(one.name),
  address: (text) => (one) => pattern(text).test(one.address),
  network: anyOf(inNetwork),
  type: anyOf((text) => lookUp(types, 'type', text)),
  rfc: anyOf((text) => lookUp(rfcs, 'RFC', text)),
  size: anyOf((text) => (one) => one.bits === Number(text)),
  // Unlike in the other selectors, `|` means "and" here: an address must have all of the flags.
  flags: (text) => {
    const tests = text.split('|').map((part) => lookUp(flags, 'flag', part.trim().toLowerCase()))
    return (one) => tests.every((test) => test(one))
  }
}
const select = (selector: string, text: string): Test =>
  lookUp(selectors, 'selector', selector.toLowerCase().replace(/^flag$/, 'flags'))(text)

/**
 * The keys by which a template can sort addresses. An address for which the function returns a lower value comes first.
 */
const orders: Table<(one: MachineAddress) => string | number> = {
  default: ({ isDefault }) => (isDefault === true ? 0 : 1),
  type: ({ address }) => isIP(address),
  size: ({ bits = 0 }) => bits,
  private: (one) => (isPrivate(one) ? 0 : 1),
  name: ({ name }) => name,
  address: ({ address }) => address.replace(/[\da-f]+/g, (part) => part.padStart(4, '0'))
}

function sorted(machine: Machine, keys: string): Machine {
  return keys.split(',').reduceRight((list, key) => {
    const rank = lookUp(orders, 'order', key.trim().replace(/^[+-]/, ''))
    const sign = key.trim().startsWith('-') ? -1 : 1
    return list.toSorted((a, b) => sign * (Number(rank(a) > rank(b)) - Number(rank(a) < rank(b))))
  }, machine)
}

/**
 * Sorts addresses by how likely other machines are to reach them. The interface of the default route comes first.
 * Container bridges come last, because other machines cannot reach them.
 */
const bestFirst = (machine: Machine): Machine =>
  sorted(machine, 'default,type,size').toSorted(
    (a, b) => Number(isContainerBridge(a.name)) - Number(isContainerBridge(b.name))
  )

/**
 * Returns the addresses of a network interface, except link-local addresses. `name` is a regular expression, but an
 * exact match takes precedence, so that `eth1` does not select `eth10` if both exist.
 */
function ofInterface(machine: Machine, name: string): Machine {
  const isExact = machine.some((one) => one.name === name)
  const found = machine.filter(isExact ? (one) => one.name === name : select('name', name))
  return sorted(found, 'type,size').filter(({ address }) => !isLinkLocalIp(address))
}

const attributes: Table<(one: MachineAddress) => string> = { address: (one) => one.address, name: (one) => one.name }
const join = (machine: Machine, attribute: string, separator: string): string =>
  machine.map(lookUp(attributes, 'attribute', attribute)).join(separator)
const first = (machine: Machine): string => machine[0]?.address ?? ''

function count(text: string): number {
  if (/^-?\d+$/.test(text)) return Number(text)
  throw new RangeError(`the template has ${JSON.stringify(text)} where it needs a number`)
}

/**
 * The functions that a template can call. Each receives the current list of addresses, followed by its arguments in the
 * template. `run` derives the required number of arguments from the number of declared parameters.
 */
const functions: Table<(machine: Machine, a: string, b: string) => Machine | string> = {
  GetPrivateIP: (machine) => first(bestFirst(machine.filter(isPrivate))),
  GetPrivateIPs: (machine) => join(bestFirst(machine.filter(isPrivate)), 'address', ' '),
  GetPublicIP: (machine) => first(sorted(bestFirst(machine.filter(isPublic)), 'type')),
  GetPublicIPs: (machine) => join(bestFirst(machine.filter(isPublic)), 'address', ' '),
  GetInterfaceIP: (machine, name) => first(ofInterface(machine, name)),
  GetInterfaceIPs: (machine, name) => join(ofInterface(machine, name), 'address', ' '),
  GetAllInterfaces: (machine) => machine,
  GetDefaultInterfaces: (machine) => machine.filter(({ isDefault }) => isDefault),
  GetPrivateInterfaces: (machine) => bestFirst(machine.filter(isPrivate)),
  GetPublicInterfaces: (machine) => bestFirst(machine.filter(isPublic)),
  include: (machine, selector, text) => machine.filter(select(selector, text)),
  exclude: (machine, selector, text) => machine.filter((one) => !select(selector, text)(one)),
  sort: sorted,
  limit: (machine, text) => machine.slice(0, count(text)),
  offset: (machine, text) => machine.slice(count(text)),
  unique: (machine, attribute) =>
    [...Map.groupBy(machine, lookUp(attributes, 'attribute', attribute)).values()].flatMap((same) => same.slice(0, 1)),
  attr: (machine, attribute) => join(machine.slice(0, 1), attribute, ''),
  join
}

function run(pipeline: string, machine: Machine): string {
  const steps: string[][] = [[]]
  for (const [word, quoted, raw] of pipeline.matchAll(/"((?:[^"\\]|\\.)*)"|`([^`]*)`|\||[^\s|]+/gs)) {
    if (word === '|') steps.push([])
    else steps.at(-1)?.push(quoted?.replace(/\\(["\\])/g, '$1') ?? raw ?? word)
  }
  let value: Machine | string = machine
  for (const [name = '', ...words] of steps) {
    const step = lookUp(functions, 'function', name)
    if (typeof value === 'string') throw new RangeError(`${name} needs a list of interfaces, and gets a text`)
    if (words.length !== step.length - 1)
      throw new RangeError(`${name} takes ${step.length - 1} arguments, and has ${words.length}`)
    value = step(value, words[0] ?? '', words[1] ?? '')
  }
  if (typeof value !== 'string') throw new RangeError('the template gives a list. End it with | attr "address"')
  if (value !== '') return value
  const all = machine.map(({ name, address }) => `${name}=${address}`).join(' ')
  throw new RangeError(`the template finds no address. This machine has ${all}`)
}

/**
 * Replaces each `{{ … }}` template in the text with its result.
 *
 * @throws {RangeError} if a template is invalid, or finds no address
 */
export function fillTemplate(text: string, machine?: Machine): string {
  const filled = text.replace(/\{\{-?(.*?)-?\}\}/gs, (_all, pipeline: string) =>
    run(pipeline, machine ?? machineAddresses())
  )
  if (/\{\{|\}\}/.test(filled))
    throw new RangeError('a template must be between {{ and }}. Put it in quotes for the shell')
  return filled.trim()
}
