/** Implements the `repo/*` commands. `repo/stat` and `repo/gc` act on the repositories of all peers together. */

import { IpfsRequestError } from '@quorate/ipfs'
import { type CommandParts, type Commands, command } from './commands.ts'
import { flag, noEffect } from './options.ts'

const REPO_STAT_OPTIONS = { 'size-only|s': noEffect, 'human|H': noEffect }
const REPO_GC_OPTIONS = { 'stream-errors': flag(false), 'quiet|q': noEffect, silent: flag(false) }

export function repoCommands({ peer }: CommandParts, hasKubo: boolean): Commands {
  const version = command({
    role: 'read',
    options: { 'quiet|q': noEffect },
    run: async () => ({ Version: peer.version })
  })
  return {
    ...(!hasKubo && { 'repo/version': version }),
    'repo/stat': command({
      role: 'read',
      options: REPO_STAT_OPTIONS,
      async run({ signal }) {
        const { repoSizeBytes, storageMaxBytes } = await peer.content.repoStat({ signal })
        // The last three fields have no meaning for a cluster, but kubo-rpc-client fails without them. Kubo sends the
        // same empty values with `--size-only`.
        return { RepoSize: repoSizeBytes, StorageMax: storageMaxBytes, NumObjects: 0, RepoPath: '', Version: '' }
      }
    }),
    'repo/gc': command({
      role: 'admin',
      options: REPO_GC_OPTIONS,
      async *run({ options, signal }) {
        const isSilent = options.silent && !options['stream-errors']
        let failure = ''
        for await (const { keys, error, peername } of peer.content.repoGc({ local: false }, { signal })) {
          if (!isSilent) for (const key of keys) yield { Key: { '/': key } }
          if (error === '') continue
          failure = `${peername}: ${error}`
          if (!isSilent) yield { Error: failure }
        }
        if (failure !== '') throw new IpfsRequestError(`encountered errors during gc run: ${failure}`)
      }
    })
  }
}
