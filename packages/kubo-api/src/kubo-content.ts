/**
 * Enforces the deny list when the IPFS node is Kubo, which does not know the list. While the list is not empty,
 * commands that read or store content are not forwarded. The proxy runs its own implementation of them instead, on top
 * of Kubo's blocks. Used by `ipfs-proxy.ts`.
 */

import type { IncomingMessage } from 'node:http'
import { posix } from 'node:path'
import { unescapeName } from '@quorate/base/byte-names'
import { ApiError } from '@quorate/client/api'
import { codeOf, pathOf } from '@quorate/http'
import { IpfsRequestError } from '@quorate/ipfs'
import type { Commands, Declared } from './commands.ts'
import type { KuboForwarder } from './forward.ts'
import { isValidContentPath, NOT_EXIST } from './tree-paths.ts'

/** Matches the commands that read or store content, including some that exist only in older versions of Kubo. */
const CONTENT_COMMAND =
  /^(?:cat|get|ls|refs(?!\/local)|resolve|block\/(?:get|put|stat)|files\/(?:ls|read|stat)|file\/ls|(?:dag|object|tar)\/[^/]+)(?:\/|$)/

/**
 * Whether Kubo might respond to this request with content. The path is normalized first, so that no other spelling can
 * bypass the check. `/ipfs/` and `/ipns/` paths are included, because Kubo's API port can serve them too.
 */
export function isAboutContent(request: IncomingMessage): boolean {
  const path = posix.normalize(unescapeName(pathOf(request)))
  return /^\/ip[fn]s\//.test(path) || (path.startsWith('/api/v0/') && CONTENT_COMMAND.test(path.slice(8)))
}

export const notForwarded = (request: IncomingMessage): ApiError =>
  new ApiError('route-not-found', `${pathOf(request).slice(0, 200)} is not passed on to Kubo while content is denied`)

/**
 * Returns the proxy's own content commands, adapted for use with Kubo. Each of them first checks that Kubo would allow
 * the command to the caller.
 *
 * @param embedded - the commands as they are implemented for the embedded node
 */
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

/**
 * Adapts a `files` command to Kubo's mutable file system (MFS). An MFS path is rewritten to a path below
 * `/ipfs/<CID of the current MFS root>`.
 */
const withMutableFiles = (kubo: KuboForwarder, declared: Declared): Declared => ({
  ...declared,
  async run(call) {
    const [path = '/'] = call.args
    if (isValidContentPath(path) || !path.startsWith('/')) return await declared.run(call)
    const root = (await kubo.read('/api/v0/files/stat?arg=/', call.signal)) as { readonly Hash: string } | undefined
    if (root === undefined) throw new IpfsRequestError('Kubo does not tell the root of its mutable file system')
    try {
      return await declared.run({ ...call, args: [`/ipfs/${root.Hash}${posix.normalize(path)}`] })
    } catch (cause) {
      if (codeOf(cause) !== 'content-not-found') throw cause
      // This message is Kubo's, and programs match on its text.
      throw new IpfsRequestError(NOT_EXIST, 'not-found', { cause })
    }
  }
})
