/**
 * Implements `quorate-service init [source-url]`. `node/data-folder/init.ts` creates the folder. Called by `main.ts`.
 */

import type { InitOptions } from '../node/data-folder/init.ts'
import { type CommandIo, Questions } from '../node/terminal/io.ts'

export interface InitArguments {
  readonly folder: string
  readonly sourceUrl: string | undefined
  readonly consensus: string
  readonly customSecret: boolean
  readonly peers: readonly string[]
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
    io.err(`cannot use --consensus ${init.consensus}: ${reason}\n`)
    return 1
  }
  if (init.sourceUrl !== undefined && !/^https?:\/\/[^/]/.test(init.sourceUrl)) {
    io.err(`cannot use the source ${init.sourceUrl}: it must be an http or https address\n`)
    return 1
  }
  // The import is dynamic, because loading libp2p's key functions would slow down commands such as `version`.
  const { initFolder } = await import('../node/data-folder/init.ts')
  using questions = new Questions(io)
  const options: InitOptions = {
    folder: init.folder,
    env: io.env,
    ...(init.ipfs !== undefined && {
      ipfs: init.ipfs === 'embedded' ? { kind: 'embedded' } : { kind: 'ipfshttp', nodeMultiaddress: init.ipfs }
    }),
    peers: init.peers,
    randomPorts: init.randomPorts,
    source: init.sourceUrl,
    confirmOverwrite: async (file) =>
      init.force || (await questions.confirm(`${file} exists and will be overwritten.`)),
    say: (message) => io.err(`${message}\n`),
    ...(init.customSecret
      ? {
          secret: async () =>
            (await questions.ask('Enter the cluster secret (32 bytes in hexadecimal): ', { hidden: true })) ?? ''
        }
      : {})
  }
  if (await initFolder(options)) return 0
  io.err('nothing was changed\n')
  return 1
}
