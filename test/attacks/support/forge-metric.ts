/** What `forge-metric.mjs` does, in the Node of the checkout. Exit code 0: the peer took the metric each time; 1: it did not; 2: the command line is wrong. */

import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { loadConfig } from '../../../packages/config/src/load.ts'
import { rpcMethods } from '../../../packages/service/src/cluster/rpc/methods.ts'
import { writePayload } from '../../../packages/service/src/cluster/rpc/payloads.ts'
import { RPC_PROTOCOL } from '../../../packages/service/src/cluster/rpc/peer-rpc.ts'
import { loadIdentity } from '../../../packages/service/src/node/data-folder/identity.ts'
import { errorMessage } from '../../../packages/wire/src/index.ts'
import { Attacker } from './attacker.ts'

const names = ['config', 'connect', 'as', 'name', 'value', 'ttl', 'seconds'] as const
const options = Object.fromEntries(names.map((name) => [name, { type: 'string' }] as const))
const { values } = parseArgs({ options })
const missing = names.filter((name) => typeof values[name] !== 'string')
if (missing.length > 0) {
  console.error(`Missing: ${missing.map((name) => `--${name}`).join(', ')}`)
  process.exit(2)
}
const [folder, address, peer, name, value] = names.slice(0, 5).map((option) => String(values[option])) as [
  string,
  string,
  string,
  string,
  string
]
const ttlMs = Math.round(Number(values.ttl) * 1000)
const seconds = Number(values.seconds)
if (!(ttlMs > 0) || !(seconds > 0)) {
  console.error(`--ttl and --seconds must be positive numbers, and are ${values.ttl} and ${values.seconds}`)
  process.exit(2)
}

const { privateKey, peerId } = await loadIdentity(folder, process.env)
const { secret } = (await loadConfig(folder, process.env)).cluster
if (secret === undefined) throw new Error(`${folder} has no secret`)
await using attacker = await Attacker.open({ secret: Buffer.from(secret).toString('hex'), privateKey })

// The protocol has no field for the member that a metric is about: it is the peer at the other end of the connection. A receiver that looked for such a
// field would find it here, under the names that it could have.
const claim = { peer, id: peer, from: peer }
const metric = { name, value, weight: 0, partitionable: false, valid: true, ttlMs, ...claim }
let taken = 0
let failed = 0
for (let second = 0; second < seconds; second++) {
  try {
    await attacker.call(
      { address },
      RPC_PROTOCOL,
      rpcMethods.monitor.push.name,
      writePayload({ metrics: [metric], ...claim })
    )
    taken++
  } catch (error) {
    failed++
    console.error(`${address} refused the metric: ${errorMessage(error)}`)
  }
  if (second + 1 < seconds) await delay(1000)
}
console.log(
  `Connected as ${peerId}, and sent ${name}=${value} as ${peer}: taken ${taken} times, refused ${failed} times`
)
process.exitCode = failed > 0 ? 1 : 0
