/**
 * Implements `quorate-service init [source-url]`. `node/data-folder/init.ts` creates the folder. Called by `main.ts`.
 */

import type { ConfigSetting } from '@quorate/config'
import type { InitOptions } from '../node/data-folder/init.ts'
import { type CommandIo, Questions } from '../node/terminal/io.ts'
import { kuboMultiaddr } from '../node/terminal/kubo-address.ts'
import { UsageError } from '../node/terminal/values.ts'

export interface InitArguments {
  readonly folder: string
  readonly sourceUrl: string | undefined
  readonly consensus: string
  readonly customSecret: boolean
  readonly peers: readonly string[]
  readonly settings: readonly ConfigSetting[]
  readonly force: boolean
  readonly randomPorts: boolean
  /** Either `embedded` or the address of Kubo's RPC API. If undefined, the environment decides. */
  readonly ipfs: string | undefined
}

/** @returns the exit code: 0 if the folder was created, 1 if the user declined or an argument is invalid */
export async function runInit(init: InitArguments, io: CommandIo): Promise<number> {
  if (init.consensus !== 'raft') {
    const reason =
      init.consensus === 'crdt'
        ? 'Quorate agrees by raft only; leave --consensus out, or say --consensus raft'
        : 'it must be raft'
    throw new UsageError(`cannot use --consensus ${init.consensus}: ${reason}`)
  }
  if (init.sourceUrl !== undefined && !/^https?:\/\/[^/]/.test(init.sourceUrl)) {
    throw new UsageError(`cannot use the source ${init.sourceUrl}: it must be an http or https address`)
  }
  const others: Readonly<Record<string, string | false>> = {
    'cluster.secret': init.customSecret && '--custom-secret',
    'consensus.raft.init_peerset': init.peers.length > 0 && '--peers',
    'ipfs_connector.ipfshttp.node_multiaddress': init.ipfs !== undefined && '--ipfs'
  }
  for (const { option, key } of init.settings) {
    const other = init.sourceUrl === undefined ? others[key.name] : 'a source'
    if (other) throw new UsageError(`cannot use ${option} with ${other}, which also decides ${key.name}`)
  }
  if (init.ipfs !== 'embedded' && init.ipfs !== 'localhost' && /^[\w-]+$/.test(init.ipfs ?? '')) {
    // A single word, such as `kubo`, is more likely a mistaken keyword than the name of a host.
    throw new UsageError(
      `cannot use --ipfs ${init.ipfs}. Did you mean "embedded"? For Kubo, give an address such as 127.0.0.1:5001`
    )
  }
  // The import is dynamic, because loading libp2p's key functions would slow down commands such as `version`.
  const { initFolder } = await import('../node/data-folder/init.ts')
  using questions = new Questions(io)
  const options: InitOptions = {
    folder: init.folder,
    env: io.env,
    settings: init.settings,
    ...(init.ipfs !== undefined && {
      ipfs:
        init.ipfs === 'embedded'
          ? { kind: 'embedded' }
          : { kind: 'ipfshttp', nodeMultiaddress: kuboMultiaddr(init.ipfs) }
    }),
    peers: init.peers,
    randomPorts: init.randomPorts,
    source: init.sourceUrl,
    confirmOverwrite: async (file) =>
      init.force || (await questions.confirm(`${file} exists and will be overwritten.`)),
    say: (message) => io.err(`${message}\n`),
    ...(init.customSecret && {
      secret: async () =>
        (await questions.ask('Enter the cluster secret (32 bytes in hexadecimal): ', { hidden: true })) ?? ''
    })
  }
  if (!(await initFolder(options))) {
    io.err('nothing was changed\n')
    return 1
  }
  if (init.settings.some(({ option }) => option === '--close-apis'))
    io.err('the APIs need an access token. When the peer is running, `quorate-service admin-token` creates one.\n')
  return 0
}
