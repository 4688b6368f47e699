/** What the five guides promise their readers: the data of `docs/reference/promises.md`. The position of a promise in its guide is its number. */

import type { shownBy } from './promises-tests.ts'

type Row = readonly [promise: string, tests: readonly (keyof typeof shownBy)[], difference?: string]

export interface Guide {
  readonly id: string
  readonly title: string
  readonly promises: readonly Row[]
}

const manualBootstrap: readonly Row[] = [
  [
    'Servers hold the state. A client holds none of it, and returns after its folder is deleted',
    ['joined', 'secondClient'],
    'A client also stores content, which it fetches again'
  ],
  [
    'A server with `-bootstrap` leads without asking any other',
    ['leads'],
    '`info` shows `bootstrap_mode = single`, because there are four modes'
  ],
  ['The log says when a server gains and loses leadership', ['leads', 'returns']],
  [
    'One server, or an even number, gets a warning',
    ['serverCount', 'isolated', 'helpTable'],
    'Plain `daemon` does not warn, because its first peer always starts alone'
  ],
  ['Two servers with `-bootstrap` cannot be joined. Both keep their pins, and log both cluster IDs', ['twoLeaders']],
  ['A server without `-bootstrap` stays a follower with term 0 and an empty log', ['leads']],
  ['It warns `no known peers, aborting election`, at most every ten seconds', ['leads', 'repeats']],
  ['`join` counts the nodes that it reached, or names each failure and exits with code 1', ['grows', 'failedJoin']],
  ['A join has the same result from either side', ['grows', 'eitherSide']],
  [
    'The leader logs each peer that it adds',
    ['grows'],
    'The line has the name of the peer, as in `members`, in place of ID and address'
  ],
  ['`info` shows `num_peers = 2` on all three servers', ['grows', 'consulInfo']],
  ['`last_log_index` becomes equal on all, and is not lower after `kill -9`', ['grows', 'alone']],
  ['All three list each other, and a pin on one is read on another', ['grows']],
  ['`-bootstrap` has no effect on a restart, so the first server cannot write alone', ['alone']],
  ['After Ctrl-C a leader hands over, exits with code 0, and is listed as `left`', ['returns', 'handOver']],
  ['The restarted server rejoins by itself, unless it ran `leave`', ['returns', 'leave']],
  ['It receives the writes that it missed', ['returns']],
  ['A client joins through any node, also through a client, and finds the servers', ['client', 'secondClient']],
  ['The client appears in the catalog of every node', ['client']],
  [
    'A second server with `-bootstrap` can join after its folder `raft` is removed, and keeps its identity',
    ['twoLeaders', 'grows']
  ]
]

const bootstrapExpect: readonly Row[] = [
  ['Without a leader, writes and the catalog fail with the reason, and `/v1/status/leader` is empty', ['oneJoin']],
  [
    'Servers with `-bootstrap-expect=3` form one cluster when the third is there, in any order',
    ['sameCommand', 'oneMissing', 'faults']
  ],
  ['The number includes the server itself', ['isolated', 'corrected']],
  ['Lost messages, partitions and restarts never lead to two clusters', ['faults']],
  [
    'Servers may omit the number. Different numbers stop the bootstrap until they are corrected',
    ['oneNumber', 'mismatch', 'corrected'],
    '`info` has the reason under `waiting_for`, as for any other wait'
  ],
  [
    'Servers form no cluster while none of them has the number',
    ['noNumber', 'oneNumber'],
    'Once one has it, the server with the lowest peer ID proposes the cluster, so that all agree on who does'
  ],
  ['A waiting server warns, and says how many servers it has', ['oneJoin']],
  [
    'Nodes join by `-join`, `start_join`, `-retry-join`, or by a tag in a cloud',
    ['oneJoin', 'sameCommand', 'byTag'],
    'Only AWS is built in. `exec=` runs a command for any other cloud'
  ],
  ['`join` with all three addresses counts the node itself', ['oneJoin']],
  ['Any of the servers can start the join', ['oneJoin', 'eitherSide']],
  [
    'The log names each server that is found, the first servers, and the leader',
    ['oneJoin'],
    'Every first server logs `attempting bootstrap`, because each writes the first entry itself'
  ],
  ['`info` on the followers shows the peers and the same end of the log', ['oneJoin']],
  ['Clients join any member afterwards, and appear in the catalog', ['oneJoin']],
  [
    'A client may start first. It refuses requests for pins, and serves them when the servers are there',
    ['sameCommand'],
    '`quorate-ctl` exits with code 2, as `ipfs-cluster-ctl` does for every error of the API'
  ],
  ['`-bootstrap` and `-bootstrap-expect` exclude each other', ['badOptions']],
  ['Three or five servers are recommended', ['serverCount', 'helpTable']],
  ['Once there is a cluster, the number has no effect, and the log says so', ['sameCommand', 'otherNumber']]
]

const startingTheCluster: readonly Row[] = [
  ['`daemon` starts a peer, which is READY when it votes and has caught up', ['oneByOne', 'ready']],
  ['`init --consensus raft` chooses Raft, and `info` shows its state', ['fixedList']],
  ['The cluster stores its members. A later change of `init_peerset` causes only a warning', ['changedList']],
  ['Peers with the same `init_peerset` start together', ['fixedList']],
  ['`init_peerset` adds no peer to a running cluster. The peer exits, and says how to join', ['lateComer']],
  [
    'IPFS must run for a peer to be useful',
    ['kuboDown'],
    'A peer whose Kubo is down is READY and says so, because it can still vote and accept pins'
  ],
  ['One address in each peerstore is enough. An invalid line is logged with its number', ['dht', 'forgotten']],
  ['`init_peerset` has peer IDs. For an address, the error names the ID to write', ['onlyIds']],
  [
    '`init_peerset` is the same on all. A peer with another list names the difference',
    ['forgotten'],
    'The other peers start if they are a majority, because only one list can have one'
  ],
  ['Without a majority in `wait_for_leader_timeout` the daemon fails, and can be started again', ['timeout']],
  ['Addresses come from the peerstore or from the DHT', ['dht']],
  ['A first start that was killed succeeds when it is repeated', ['killedStart']],
  ['One peer starts alone, and the others join with `--bootstrap`', ['oneByOne']],
  ['That needs neither a peerstore nor `init_peerset`', ['oneByOne']],
  ['A peerstore may have `/dns4` and `/dns6` addresses, which follow their names', ['fixedList', 'movedName', 'dns6']],
  [
    '`--bootstrap` replaces the old consensus data',
    ['backedUp', 'untouched'],
    'It keeps a backup, and changes nothing before the cluster has accepted the peer'
  ],
  ['The new peer receives the members, and writes their addresses to its peerstore at once', ['oneByOne']],
  ['It has all pins when it is READY', ['allPins']],
  ['A cluster without a majority adds no peer, and says who is missing', ['minority']],
  ['After one `--bootstrap`, plain `daemon` is enough', ['oneByOne']],
  ['`daemon` restarts one peer or all', ['oneRestart', 'fixedList']],
  [
    '`--bootstrap` on a restart is for a peer that was removed',
    ['member', 'backedUp', 'allPins'],
    'A member just restarts. A peer of another cluster backs up its data and joins, as users of IPFS Cluster expect'
  ],
  ['`peers ls` lists all peers, and each sees the same number', ['oneByOne']],
  ['The log shows the leader and the peers that join', ['oneByOne']]
]

const twoAgents: readonly Row[] = [
  ['A new agent lists only itself', ['isolated']],
  ['A node needs to know one member, and learns the rest by gossip', ['client', 'fifty']],
  ['The member may be a client', ['joined', 'secondClient']],
  [
    'A demonstration runs two machines',
    ['script'],
    '[config/two-agents](../../config/two-agents/README.md) replaces the Vagrantfile, because a script needs no virtual machines'
  ],
  ['`-dev` runs one server on loopback that keeps nothing, and is not for clusters', ['dev', 'devAlone']],
  ['Node names are unique. The default is the host name, and `-node` sets another', ['names', 'client', 'isolated']],
  ['A node listens only on the address of `-bind`, and announces it', ['interfaces']],
  ['With several private addresses and no choice, the agent lists them and exits', ['interfaces']],
  ['`-server` makes a server', ['joined']],
  ['A server with `-bootstrap-expect=1` starts alone, with a warning', ['isolated']],
  ['A higher number delays the cluster until the servers are there', ['sameCommand']],
  ['Services in `-config-dir` appear in the catalog and in DNS', ['dig']],
  ['`-data-dir` is created for its owner only. A file, or a folder in use, is refused', ['folders']],
  [
    'The command lines of the guide work word for word',
    ['isolated'],
    'Every agent except `-dev` needs a secret, because nodes always encrypt their traffic'
  ],
  ['Before the join, both agents list only themselves', ['isolated']],
  ['`join` takes a bare IP address', ['joined']],
  ['It reports one node', ['joined']],
  [
    'Both agents log the join',
    ['joined'],
    'The line is `adding client …` or `adding server …`, the same for both roles'
  ],
  [
    '`members` shows Node, Address, Status, Type, Build and Protocol, the same on both',
    ['joined'],
    'The datacenter follows, as in later versions of Consul'
  ],
  ['Every node learns all members', ['client', 'fifty']],
  [
    'Nodes find each other without addresses, by a name',
    ['noAddress', 'byName', 'atlas'],
    'Atlas is closed. `--auto-join` replaces it, and the secret replaces its token'
  ],
  ['`-join` and `start_join` join at the start. If no node answers, the agent exits with code 1', ['oneJoin']],
  ['DNS answers `NAME.node.consul` and `NAME.node.DC.consul` with authority and a TTL of 0', ['dig']],
  ['A name without a datacenter is searched only in the local one', ['farDns']],
  ['The HTTP API answers for one node and for all', ['eachOther', 'aliveAgain']],
  ['The server answers for the client, and the client for the server', ['eachOther']],
  [
    'Ctrl-C makes a node `left`, a kill makes it `failed`, and a restart makes it `alive`',
    ['leftOrFailed', 'aliveAgain']
  ]
]

const datacenters: readonly Row[] = [
  [
    'A datacenter goes on when another one is cut off or killed, without a flood of errors',
    ['cutLink', 'killedDatacenter']
  ],
  ['Each has its own members, and refuses a local join from another', ['ownNodes', 'wrongDatacenter']],
  ['Each starts by itself. Its name is in lower case, and `dc1` by default', ['ownNodes', 'wrongDatacenter']],
  ['After one join, all servers are in the wide-area pool', ['wanJoin']],
  ['`members -wan` lists servers as `NODE.DC`', ['wanJoin']],
  ['Clients are not in that pool. Their servers forward for them', ['wanClients', 'remoteNodes']],
  ['`join -wan` takes one server or several', ['wanJoin']],
  ['Before the join, a server lists only itself there', ['ownNodes']],
  ['`/v1/catalog/datacenters` lists all datacenters on any node, its own first', ['bothListed']],
  [
    '`/v1/catalog/nodes?dc=` works on any node. An unknown and an unreachable datacenter have different errors',
    ['remoteNodes', 'unknownDatacenter', 'goneDatacenter']
  ],
  [
    'All servers must reach each other. The log and `health reachability` name a server that is out of reach',
    ['cutLink', 'killedDatacenter']
  ],
  [
    'Addresses must be routable between datacenters, because there is no NAT traversal',
    ['nat'],
    'Behind NAT, other datacenters always get the address of `-advertise-wan`, so `translate_wan_addrs` is not needed. Servers use no relays and no hole punching'
  ]
]

export const guides: readonly Guide[] = [
  { id: 'S0', title: 'Consul: bootstrapping by hand', promises: manualBootstrap },
  { id: 'S1', title: 'Consul: bootstrapping with an expected number', promises: bootstrapExpect },
  { id: 'S2', title: 'IPFS Cluster: starting the cluster', promises: startingTheCluster },
  { id: 'S3', title: 'Consul: a cluster of two agents', promises: twoAgents },
  { id: 'S4', title: 'Consul: several datacenters', promises: datacenters }
]
