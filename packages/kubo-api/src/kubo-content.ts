/**
 * Kubo does not know what is denied. So while anything is, the proxy answers the commands that read or store content as it does for the embedded node,
 * from the blocks of Kubo. Called by `ipfs-proxy.ts`.
 */

import type { IncomingMessage } from 'node:http'
import { posix } from 'node:path'
import { unescapeName } from '@quorate/base/byte-names'
import { ApiError } from '@quorate/client/api'
import { codeOf, pathOf } from '@quorate/http'
import { IpfsRequestError } from '@quorate/ipfs'
import type { Commands, Declared } from './commands.ts'
import type { KuboForwarder } from './forward.ts'

/** With the commands that only earlier versions of Kubo have. */
const CONTENT_COMMAND =
  /^(?:cat|get|ls|refs(?!\/local)|resolve|block\/(?:get|put|stat)|files\/(?:ls|read|stat)|file\/ls|(?:dag|object|tar)\/[^/]+)(?:\/|$)/

/** Whether Kubo might answer with content, however the path is written. The port of its API can serve `/ipfs/` too. */
export function isAboutContent(request: IncomingMessage): boolean {
  const path = posix.normalize(unescapeName(pathOf(request)))
  return /^\/ip[fn]s\//.test(path) || (path.startsWith('/api/v0/') && CONTENT_COMMAND.test(path.slice(8)))
}

export const notForwarded = (request: IncomingMessage): ApiError =>
  new ApiError('route-not-found', `${pathOf(request).slice(0, 200)} is not passed on to Kubo while content is denied`)

/** @param embedded - the commands for the embedded node */
export function contentCommandsOver(kubo: KuboForwarder, embedded: Commands): Commands {
  const commands: Record<string, Declared> = {}
  for (const [name, given] of Object.entries(embedded)) {
    if (!CONTENT_COMMAND.test(name)) continue
    const declared = name.startsWith('files/') ? withMutableFiles(kubo, given) : given
    commands[name] = {
      ...declared,
      async run(call) {
        await kubo.checkAccess(call.request, name, call.signal)
        return await declared.run(call)
      }
    }
  }
  return commands
}

/** Reads a path of Kubo's mutable file system below the current root of that. */
const withMutableFiles = (kubo: KuboForwarder, declared: Declared): Declared => ({
  ...declared,
  async run(call) {
    const [path = '/'] = call.args
    if (path.startsWith('/ipfs/') || !path.startsWith('/')) return await declared.run(call)
    const root = (await kubo.read('/api/v0/files/stat?arg=/', call.signal)) as { readonly Hash: string } | undefined
    if (root === undefined) throw new IpfsRequestError('Kubo does not tell the root of its mutable file system')
    try {
      return await declared.run({ ...call, args: [`/ipfs/${root.Hash}${posix.normalize(path)}`] })
    } catch (cause) {
      if (codeOf(cause) !== 'content-not-found') throw cause
      // Programs look for these words of Kubo.
      throw new IpfsRequestError('file does not exist', 'not-found', { cause })
    }
  }
})
