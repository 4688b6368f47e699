/** The tests that `docs/reference/promises.md` names. */

import type { NamedTests } from './named-tests.ts'

const manual = 'test/e2e/guides/manual-bootstrap.e2e.ts'
const expect = 'test/e2e/guides/bootstrap-expect.e2e.ts'
const byTag = 'test/e2e/guides/joining-by-tag.e2e.ts'
const starting = 'test/e2e/guides/starting-a-cluster.e2e.ts'
const twoAgents = 'test/e2e/guides/two-agents.e2e.ts'
const datacenters = 'test/e2e/guides/datacenters.e2e.ts'
const agents = 'test/e2e/cluster/agents.e2e.ts'
const start = 'test/e2e/cluster/start.e2e.ts'
const firstStart = 'test/e2e/cluster/first-start.e2e.ts'
const privateContent = 'test/e2e/network/private-content.e2e.ts'
const privateCluster = 'test/e2e/network/private-cluster.e2e.ts'
const unit = (name: string): string => `packages/service/test/${name}.test.ts`
const simulation = 'packages/service/test/cluster/bootstrap/starts.scaled.sim.ts'

export const shownBy = {
  leads: [manual, 'is led by that server, while another one waits'],
  twoLeaders: [manual, 'refuses a second server with -bootstrap, until its folder `raft` is removed'],
  failedJoin: [manual, 'names each address of a join that reaches no node'],
  repeats: [manual, 'has a waiting server that repeats its warning at most every ten seconds'],
  grows: [manual, 'grows by one join'],
  returns: [manual, 'goes on while the first server restarts without -bootstrap, which then catches up'],
  client: [manual, 'takes in a client that joins any node'],
  secondClient: [manual, 'takes in a client through another client, and again after its folder is deleted'],
  alone: [manual, 'has a first server that keeps its log after kill -9, and cannot write alone even with -bootstrap'],

  added: [privateContent, 'finds and fetches what was added'],
  withheld: [privateContent, 'hears of no block of a tree, its past, a snapshot or a share, and gets none'],
  restarted: [privateContent, 'hears of none when the peers announce everything again after a restart'],
  lostIndex: [privateContent, 'gets only public blocks after the loss of the indexes'],
  repaired: [privateContent, 'when its holder has lost all blocks, and repairs its copies'],
  restored: [privateContent, 'gets only what was public from a cluster that has restored a backup'],
  published: [
    privateContent,
    'gets a folder that is pinned with --public, until that pin is gone and a collection has run'
  ],
  named: [privateContent, 'gets a private pin to which an IPNS name points'],
  publicTree: [privateContent, 'gets a tree while it is public, and no other tree'],
  kuboMember: [privateContent, 'finds no private block in the Kubo of a member, whatever is done through that member'],
  plainInit: [privateCluster, 'stays so on a machine that joins after a plain `init`'],
  forcedInit: [privateCluster, 'stays so after `init --force` on its only server'],
  invited: [
    privateCluster,
    'stays so on a machine that joins by invitation, and keeps removed content while that machine leads'
  ],
  restoredPolicy: [privateCluster, 'stays so in a new cluster that restores its backup'],

  sameCommand: [expect, 'form a cluster with the same command on all, and a client joins'],
  oneJoin: [expect, 'form a cluster by one join with all addresses, and a client joins by start_join'],
  noAddress: [expect, 'form a cluster without any address'],

  byTag: [byTag, 'form a cluster by a tag of AWS instances, and a client joins by a command'],
  byName: [byTag, 'keep two clusters with one secret apart by the name of --auto-join'],
  dev: [
    'test/e2e/consul/consul-options.e2e.ts',
    '-dev needs no secret, stays on loopback, and leaves nothing on disk, even after a kill'
  ],

  oneByOne: [starting, 'join one by one with --bootstrap, as servers and as a client'],
  fixedList: [starting, 'start together from a fixed list, in which one has a name for an address'],
  movedName: [starting, 'and follow that name to another address'],

  isolated: [twoAgents, 'list only themselves at first'],
  folders: [twoAgents, 'create their data folders for their owner only, and keep a second agent out'],
  joined: [twoAgents, 'list each other after the server has joined the client'],
  eachOther: [twoAgents, 'answer for each other by DNS and HTTP'],
  dig: [twoAgents, 'answer dig for a node, and for a service of the configuration folder'],
  leftOrFailed: [twoAgents, 'tell a node that has left from one that has failed'],
  aliveAgain: [twoAgents, 'are one cluster again after a restart'],
  wrongDatacenter: [twoAgents, 'refuse a node of another datacenter, and an invalid name for one'],

  ownNodes: [datacenters, 'start by themselves, and list only their own nodes'],
  wanJoin: [datacenters, 'know all servers of each other after one join'],
  wanClients: [datacenters, 'keep clients out of the wide-area pool'],
  bothListed: [datacenters, 'list both datacenters on any node, its own first'],
  farDns: [datacenters, 'find a node of the other one by DNS only with the name of its datacenter'],
  cutLink: [datacenters, 'go on when the link is cut, and the mirrors catch up afterwards'],
  remoteNodes: [datacenters, 'know all nodes of each other, and store the files of each other'],
  killedDatacenter: [datacenters, 'lose no write in one when the other is killed'],

  interfaces: [
    'test/e2e/layouts/two-interfaces.e2e.ts',
    'run agents on the interface that -bind or -advertise chooses'
  ],
  dns6: ['test/e2e/layouts/ipv6.e2e.ts', 'and are found by a /dns6 name in a peerstore'],
  nat: ['test/e2e/layouts/two-datacenters.e2e.ts', 'two datacenters behind NAT know each other, and copy content'],

  eitherSide: [agents, 'grows by a join from either side'],
  otherNumber: [agents, 'elects a leader, and is there again after a start with another number'],
  mismatch: [agents, 'form no cluster while they expect different numbers, and both say so'],
  corrected: [agents, 'form one cluster once they expect the same number'],
  names: [agents, 'are refused with a name or an identity that another one uses'],
  script: [agents, 'the script of config/two-agents starts, joins, stops and kills two agents'],
  oneRestart: [start, 'lets one peer be stopped and started alone'],
  dht: [start, 'finds the rest over the DHT'],
  member: [start, 'is a no-op on a member'],
  untouched: [start, 'touches nothing when the target cannot be reached'],
  backedUp: [start, 'joins again with --bootstrap, and its old data is backed up'],
  forgotten: [
    firstStart,
    'makes one cluster when init_peerset was forgotten on one, which refuses and names the difference'
  ],
  changedList: [firstStart, 'is over: a list that is changed afterwards has no effect, and the log says so'],
  lateComer: [firstStart, 'is over for a fourth whose init_peerset names them: it is told how to join'],
  allPins: [firstStart, 'a peer that ran alone joins with all pins there, and its old pins are a command away'],
  minority: [firstStart, 'does not hide that a majority is missing'],
  timeout: [firstStart, 'leaves nothing behind that outlasts a corrected init_peerset'],
  killedStart: [firstStart, 'succeeds in the end'],
  kuboDown: [firstStart, 'says so when it is READY, in peers ls, and in place of "added"'],
  consulInfo: [
    'test/e2e/consul/consul-tools.e2e.ts',
    'consul info shows one leader, and the end of the log that quorate-ctl shows'
  ],
  leave: [
    'test/e2e/cluster/restart.e2e.ts',
    'start with an invitation that is used up, but not with one of another cluster'
  ],
  handOver: ['test/e2e/cluster/transfer.e2e.ts', 'is handed over by a leader that is stopped, before it goes'],
  unknownDatacenter: [
    'test/e2e/datacenters/datacenters.e2e.ts',
    "find each other's nodes through Consul's API and DNS"
  ],
  goneDatacenter: ['test/e2e/datacenters/datacenters.e2e.ts', 'go on alone when the other one is gone, and say so'],
  manyNodes: ['test/e2e/cluster/many-nodes.e2e.ts', 'join through any node, and each lists all others'],

  faults: [simulation, 'form one cluster, whatever partitions, restarts and losses there are meanwhile'],
  oneMissing: [simulation, 'form no cluster while one is missing, and one when it comes'],
  noNumber: [unit('cluster/bootstrap/bootstrap-expect-plan'), 'forms none without a number'],
  oneNumber: [unit('cluster/bootstrap/bootstrap-expect-plan'), 'counts servers without a number'],
  serverCount: [unit('cluster/bootstrap/server-count'), 'warns about 1, 2 and another even number of servers'],
  helpTable: [unit('cli/consul-options'), 'shows in its help how many failures each number of servers tolerates'],
  devAlone: [unit('cli/consul-options'), '-dev is refused with -bootstrap-expect'],
  atlas: [unit('cli/consul-options'), '-atlas-join explains that --auto-join replaces it'],
  ready: [unit('agent/ready'), 'is ready once a leader confirmed its state and it votes'],
  onlyIds: [
    'packages/config/test/load.test.ts',
    'may have an invalid first member, which IPFS Cluster would silently ignore'
  ],
  badOptions: [unit('cli/main.slow'), 'refuses commands, options and values that it does not know, on stderr']
} as const satisfies NamedTests
