/**
 * Gives the same commands of the real `consul` program to a cluster of Consul and to one of Quorate, and compares the results. The tables of
 * `docs/move-in/consul.md` are printed from them: run this file with `QUORATE_UPDATE_DOCS=1` after a change.
 */

import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { UNSUPPORTED } from '../../../packages/discovery/src/consul/unsupported.ts'
import { eventually } from '../support/cluster-check.ts'
import { AFTER_A_CRASH, type Command, NODES, WEB, WITH_ALL_NODES } from '../support/consul-commands.ts'
import { secret } from '../support/daemon.ts'
import { infoValue } from '../support/guide-steps.ts'
import { Bed, type Host, type Running, skipWithoutHosts } from '../support/hosts.ts'
import { outsideProgram } from '../support/outside-programs.ts'

const consul = outsideProgram('consul')
const PAGE = new URL('../../../docs/move-in/consul.md', import.meta.url)
/** Consul asks no server for updates, elects and notices a crash quickly, and leaves the removal of a dead server to the test. */
const CONSUL_SETTINGS = `-hcl='disable_update_check = true
  performance { raft_multiplier = 2, leave_drain_time = "1ms" }
  gossip_wan { probe_interval = "1s", probe_timeout = "500ms", suspicion_mult = 4, gossip_interval = "200ms" }
  autopilot { cleanup_dead_servers = false, server_stabilization_time = "1s" }'`

interface Cluster {
  readonly hosts: readonly Host[]
  readonly agents: readonly Running[]
}

interface Result {
  readonly code: number | null
  readonly output: string
}

/** Each cluster has a network of its own, with the same addresses. The client has not joined yet. */
async function startCluster(bed: Bed, name: string, agent: string, port: number): Promise<Cluster> {
  const env = { CLUSTER_SECRET: secret(), PORT: String(port) }
  const hosts: Host[] = []
  for (const [at, node] of NODES.entries()) {
    const host = await bed.host(`${name}-${node}`, { [name]: `10.0.0.${at + 1}/24` })
    Object.assign(host.env, env, { PATH: `${dirname(consul.command[0]!)}:${host.env.PATH}` })
    await writeFile(host.file('web.json'), JSON.stringify(WEB))
    hosts.push(host)
  }
  const agents = hosts.map((host, at) => {
    const role = at < 3 ? '-server -bootstrap-expect=3 -retry-join=10.0.0.1 -retry-interval=1s' : ''
    return host.start(`${agent} -node=${NODES[at]} -bind=${host.address} -data-dir=data ${role}`)
  })
  await eventually(`${name} has a leader, and its client answers`, async () => {
    for (const host of hosts.slice(0, 3)) assert.notEqual(await host.json('localhost:8500/v1/status/leader'), '')
    await hosts[3]!.json('localhost:8500/v1/agent/members')
  })
  const { Config } = await hosts[1]!.json<{ Config: { NodeID: string } }>('localhost:8500/v1/agent/self')
  hosts[0]!.env.TWO = Config.NodeID
  return { hosts, agents }
}

async function run({ hosts }: Cluster, { line, on = 'one', during, shows }: Command): Promise<Result> {
  const host = hosts[NODES.indexOf(on)]!
  if (during === undefined) {
    const { code, stdout, stderr } = await host.attempt(`consul ${line}`)
    const output = stdout + stderr
    if (shows !== undefined) assert.match(output, shows, `on ${host.name}, ${shows} is not in:\n${output}`)
    return { code, output }
  }
  const running = host.start(`consul ${line}`)
  await eventually(`${line} prints ${shows} on ${host.name}`, async () => {
    // A first output of `watch` proves that the next one comes from a change.
    if (running.log !== '' || !line.startsWith('watch')) await host.run(`consul ${during}`)
    assert.match(running.log, shows!)
  })
  await running.stop('SIGKILL')
  return { code: 0, output: running.log }
}

/** Without what differs between any two clusters, and without the words that Consul puts before some errors. */
const comparable = (output: string): string[] =>
  output
    .replaceAll(/\b[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}\b|\b[\da-f]{8}\b/g, 'ID')
    .replaceAll(/(10\.0\.0\.\d):\d{4}/g, '$1:PORT')
    .replaceAll(/\b(leader|follower)(?= +true)/g, 'STATE')
    .replaceAll(/rpc error making call: |Bad request: /g, '')
    .replaceAll(/[ \t]+/g, ' ')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '')
    .sort()

function inShort({ code, output }: Result): string {
  if (code === 0) return 'succeeds'
  const status = /response code: (\d+)/.exec(output)?.[1]
  return status === undefined ? 'fails' : `fails with ${status}`
}

const table = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |\n`).join('')

const asCode = (words: readonly string[]): string => words.map((word) => `\`${word}\``).join(', ')

/** The keys of each section of `consul info`. */
const sectionsOf = (info: string): Map<string, string[]> =>
  new Map(info.split(/^(?=\w)/m).map((part) => [part.split(':')[0]!, part.match(/(?<=^\t)\w+/gm) ?? []]))

describe('the program consul', { skip: skipWithoutHosts || consul.skip }, () => {
  let bed: Bed
  let real: Cluster
  let ours: Cluster
  const results: string[][] = []
  const infoKeys: string[][] = []

  before(async () => {
    bed = await Bed.create()
    ;[real, ours] = await Promise.all([
      startCluster(bed, 'consul', `consul agent ${CONSUL_SETTINGS}`, 8300),
      startCluster(bed, 'quorate', 'quorate-service agent', 9096)
    ])
  })
  after(() => bed.close())

  function compare(command: Command): void {
    const { line, on, when, reads, part, differs } = command
    const notes = [on === 'four' ? 'on the client' : undefined, when].filter((note) => note !== undefined)
    const title = [`\`consul ${line}\``, ...notes].join(', ')
    it(`${title} ${differs === undefined ? 'has the same result' : 'differs'}`, async () => {
      const check = async (): Promise<void> => {
        const both = await Promise.all([run(real, command), run(ours, command)])
        if (differs !== undefined) {
          const [expected, actual] = both.map((result) => part?.of(result.output) ?? inShort(result))
          assert.notEqual(actual, expected)
          results.push([title, `**differs**: Consul ${expected}, Quorate ${actual}. ${differs}`])
          return
        }
        const [expected, actual] = both.map(({ code, output }) => [code, comparable(part?.of(output) ?? output)])
        assert.deepEqual(actual, expected)
        results.push([title, part === undefined ? 'same' : `same in ${part.name}`])
      }
      await (reads ? eventually(title, check) : check())
    })
  }

  for (const command of WITH_ALL_NODES) compare(command)

  it('consul info shows one leader, and the end of the log that quorate-ctl shows', async () => {
    const onLeader = async ({ hosts }: Cluster): Promise<string> => {
      const infos = await Promise.all(hosts.slice(0, 3).map((host) => host.run('consul info')))
      assert.equal(new Set(infos.map((info) => infoValue(info, 'last_log_index'))).size, 1)
      const leaders = infos.filter((info) => infoValue(info, 'state') === 'Leader')
      assert.equal(leaders.length, 1)
      return leaders[0]!
    }
    await eventually('the servers have the same log', async () => {
      const [expected, actual] = await Promise.all([onLeader(real), onLeader(ours)])
      const end = infoValue(await ours.hosts[0]!.run('quorate-ctl info'), 'last_log_index')
      assert.ok(Number(end) > 0)
      assert.equal(infoValue(actual, 'last_log_index'), end)
      const own = sectionsOf(actual)
      for (const [section, keys] of sectionsOf(expected)) {
        const shown = own.get(section) ?? []
        infoKeys.push([asCode([section]), asCode(shown), asCode(keys.filter((key) => !shown.includes(key)))])
      }
    })
  })

  describe('after a crash', () => {
    let monitor: Running
    before(async () => {
      monitor = ours.hosts[0]!.start('consul monitor -log-level=debug')
      await Promise.all([real, ours].map(({ agents }) => agents[2]!.stop('SIGKILL')))
    })
    for (const command of AFTER_A_CRASH) compare(command)

    it('the nodes of Quorate that have left or were removed stop, and the last server leads', async () => {
      for (const at of [1, 3]) await ours.agents[at]!.succeeded()
      await eventually('one is alone', async () =>
        assert.match(await ours.hosts[0]!.run('consul operator raft list-peers'), /^Node.*\none .* leader .*\n$/)
      )
    })

    it('consul monitor has printed debug lines that the log of the node lacks', async () => {
      await monitor.logged('\tDEBUG\t')
      assert.doesNotMatch(ours.agents[0]!.log, /\tDEBUG\t/)
    })

    it('Quorate keeps its last server', async () => {
      const { code, stderr } = await ours.hosts[0]!.attempt('consul operator raft remove-peer -address=10.0.0.1:9096')
      assert.equal(code, 1)
      assert.match(stderr, /cannot remove ourselves from a 1-peer cluster/)
    })
  })

  it('has its results in the manual', async () => {
    assert.equal(results.length, WITH_ALL_NODES.length + AFTER_A_CRASH.length, 'a command has failed')
    const lacking = Object.entries(UNSUPPORTED).map(([answer, paths]) => [asCode(paths), answer])
    const tables = [
      table(['Command', 'Result'], results),
      table(['Section', 'Keys', 'Left out'], infoKeys),
      table(['Routes under `/v1`', 'Answer'], lacking)
    ]
    const page = await readFile(PAGE, 'utf8')
    const from = page.indexOf("\n## Consul's tools\n")
    const fresh = page.slice(0, from) + page.slice(from).replaceAll(/(^\|.*\n)+/gm, () => tables.shift() ?? '')
    assert.deepEqual(tables, [], 'the page lacks a table')
    if (process.env.QUORATE_UPDATE_DOCS === '1') await writeFile(PAGE, fresh)
    else assert.equal(page, fresh, 'print it again with QUORATE_UPDATE_DOCS=1')
  })
})
