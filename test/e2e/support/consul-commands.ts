/** The commands that `consul-tools.e2e.ts` gives to Consul and to Quorate, in their order, and which parts of their output are compared. */

/** Three servers and a client. */
export const NODES = ['one', 'two', 'three', 'four'] as const

export interface Command {
  /** What follows `consul`. `$TWO` is the ID of that node. */
  readonly line: string
  /** @default 'one' */
  readonly on?: (typeof NODES)[number]
  /** When it runs, for the table. */
  readonly when?: string
  /** Both outputs must match, so that two empty or outdated answers do not count as the same. */
  readonly shows?: RegExp
  /** The command only reads, so it is repeated until a change has reached the node. */
  readonly reads?: true
  /** The command keeps running. This other one is repeated until the output matches `shows`. */
  readonly during?: string
  /** Without it, the whole output is compared. */
  readonly part?: { readonly name: string; readonly of: (output: string) => string }
  /** Why the results differ. The table shows both, or what `part` makes of them. */
  readonly differs?: string
}

const columns = (...names: string[]): NonNullable<Command['part']> => ({
  name: `the columns ${names.join(', ')}`,
  of: (output) => {
    const rows = output.split('\n').map((row) => row.split(/ {2,}/))
    return rows.map((row) => names.map((name) => row[rows[0]!.indexOf(name)]).join(' ')).join('\n')
  }
})

const keys = (...names: string[]): NonNullable<Command['part']> => ({
  name: names.map((name) => `\`${name}\``).join(', '),
  of: (output) =>
    output
      // `members -wan` has a row of its own.
      .split('serf_wan:')[0]!
      .split('\n')
      .filter((line) => names.includes(/\w+/.exec(line)?.[0] ?? ''))
      .join('\n')
})

/** Of each object in a JSON list, at any depth. */
const fields = (...names: string[]): NonNullable<Command['part']> => ({
  name: keys(...names).name,
  of: (output) => (JSON.parse(output) as object[]).map((item) => JSON.stringify(item, names)).join('\n')
})

const exitCode = { name: 'the exit code', of: () => '' }
const members = columns('Node', 'Address', 'Status', 'Type', 'DC', 'Segment')
const peers = { line: 'operator raft list-peers', reads: true } as const
const NOT_A_GOAL = '[Not supported](#what-quorate-lacks).'

export const WEB = {
  service: { name: 'web', port: 80, tags: ['v1'], weights: { passing: 3, warning: 1 }, check: { ttl: '1h' } }
}

export const WITH_ALL_NODES: readonly Command[] = [
  { line: 'join 10.0.0.1', on: 'four', shows: /Successfully joined/ },
  { line: 'join 10.0.0.1:1', shows: /Failed to join any nodes/, part: exitCode },
  { line: 'join -wan 10.0.0.1', on: 'four', shows: /Failed to join any nodes/, part: exitCode },
  { line: 'members', reads: true, shows: /(alive[\s\S]*){4}/, part: members },
  {
    line: 'members -wan',
    reads: true,
    shows: /one\.dc1 +10\.0\.0\.1:\d+ +alive +server/,
    part: {
      name: 'the number of rows',
      of: (output) => (/two\.dc1/.test(output) ? 'lists the other servers too' : 'lists only this server')
    },
    differs: 'The servers of Quorate join the wide-area pool only when a second datacenter is connected.'
  },
  { line: 'members -status=failed', part: exitCode },
  {
    line: 'info',
    reads: true,
    shows: /num_peers = 2[\s\S]*members = 4/,
    part: keys(
      'services',
      'checks',
      'acl',
      'bootstrap',
      'known_datacenters',
      'server',
      'num_peers',
      'members',
      'failed'
    )
  },
  { line: 'info', on: 'four', reads: true, shows: /known_servers = 3/, part: keys('known_servers', 'server', 'raft') },
  { ...peers, shows: /(true[\s\S]*){3}/ },
  { ...peers, on: 'four', shows: /leader/ },
  { line: 'operator raft remove-peer -id=nobody', shows: /id "nobody" was not found/ },
  { line: 'catalog datacenters', shows: /dc1/ },
  { line: 'catalog nodes', reads: true, shows: /four/ },
  { line: 'catalog nodes -datacenter=dc9', shows: /No path to datacenter/ },
  { line: 'watch -type=nodes', reads: true, part: fields('Node', 'Address', 'Datacenter'), shows: /four/ },
  { line: 'reload', shows: /reload triggered/ },
  {
    line: 'monitor -log-level=debug',
    during: 'reload',
    shows: /\b(DEBUG|INFO)\b/,
    part: { ...exitCode, name: 'that both print lines of the log' }
  },
  { line: 'monitor -log-level=loud', shows: /Unknown log level: loud/ },

  { line: 'services register web.json', on: 'four', shows: /Registered service: web/ },
  { line: 'catalog services -tags', reads: true, shows: /web +v1/ },
  { line: 'catalog services -node=four', reads: true, shows: /web/ },
  { line: 'catalog nodes -service=web', reads: true, shows: /four/ },
  { line: 'watch -type=services', reads: true, shows: /web/ },
  {
    line: 'watch -type=service -service=web',
    reads: true,
    shows: /service:web/,
    part: fields('Service', 'Port', 'Tags', 'Weights', 'Passing', 'Warning')
  },
  { line: 'maint -enable -reason=repair', on: 'four', shows: /maintenance is now enabled/ },
  { line: 'maint -enable -service=web -reason=upgrade', on: 'four', shows: /maintenance is now enabled/ },
  { line: 'maint', on: 'four', shows: /repair/ },
  {
    line: 'watch -type=checks -state=critical',
    reads: true,
    shows: /^(?=[\s\S]*_node_maintenance)(?=[\s\S]*_service_maintenance)/,
    part: fields('Node', 'CheckID', 'Name', 'Status', 'Notes', 'ServiceID')
  },
  { line: 'maint -disable', on: 'four', shows: /maintenance is now disabled/ },
  {
    line: 'watch -type=services cat',
    during: 'services register -name=db -port=5432',
    shows: /"db"/,
    part: { ...exitCode, name: 'that both pass a new service to the handler' }
  },
  { line: 'services deregister web.json', on: 'four', shows: /Deregistered service: web/ },
  { line: 'services deregister -id=db', shows: /Deregistered service: db/ },
  { line: 'catalog services', reads: true, shows: /^consul\n$/ },

  { line: 'kv put color blue', differs: NOT_A_GOAL },
  { line: 'kv get color', differs: NOT_A_GOAL },
  { line: 'lock job true', differs: NOT_A_GOAL },
  { line: 'acl token list', differs: NOT_A_GOAL },
  { line: 'intention check web db', differs: NOT_A_GOAL },
  { line: 'config list -kind=service-defaults', differs: NOT_A_GOAL },
  { line: 'event -name=deploy', differs: NOT_A_GOAL },
  { line: 'snapshot save copy.snap', differs: NOT_A_GOAL },

  { line: 'force-leave nobody', shows: /No node found/ },
  {
    line: 'force-leave four',
    when: 'while it runs',
    differs: 'In Consul, the running node contradicts the removal and remains a member.'
  }
]

const when = 'after `three` was killed'

export const AFTER_A_CRASH: readonly Command[] = [
  { line: 'members', when, reads: true, shows: /three .*failed/, part: members },
  { ...peers, when, shows: /^(?=[\s\S]*three .*follower)(?=[\s\S]*leader)/ },
  { line: 'operator raft remove-peer -address=10.0.0.3:$PORT', shows: /Removed peer with address/ },
  { ...peers, when: 'after the removal', shows: /^Node.*\n((one|two) .*\n){2}$/ },
  { line: 'force-leave three' },
  { line: 'leave', on: 'four', shows: /Graceful leave complete/ },
  {
    line: 'members',
    when: 'after `three` and the client have left',
    reads: true,
    shows: /(left[\s\S]*){2}/,
    part: members
  },
  { line: 'force-leave -prune three' },
  {
    line: 'members',
    when: 'after `three` was pruned',
    reads: true,
    shows: /^(?![\s\S]*three)[\s\S]*four/,
    part: members
  },
  { line: 'operator raft remove-peer -id=$TWO', shows: /Removed peer with id/ }
]
