/** `link`: prints a URL at which anybody can read a file or folder, without a token. */

import {
  ApiError,
  encodeJson,
  linkAtGateway,
  linkSettingsRoute,
  parseContentPath,
  stepsToPublicLinks
} from '@quorate/client'
import type { Command } from '../command.ts'
import { contentOperand, list, readAddress } from '../content/address.ts'
import { jsonIndentSpaces } from '../context.ts'
import { CtlError } from '../io.ts'
import { printable } from '../layout.ts'

export const command: Command = {
  examples: ['link $CID/photo.jpg', 'link blog'],
  operands: contentOperand,
  run: async (args, context) => {
    const { client, io, signal } = context
    if (args.text('dc') !== '') throw new CtlError('"link" does not take --dc. Ask a peer of that datacenter')
    const path = await readAddress(args.operands[0]!, context)
    const { entry } = await list(path, { limit: 0 }, context)
    const settings = await client.call(linkSettingsRoute, { signal }).catch((error: unknown) => {
      if (error instanceof ApiError && error.code === 'route-not-found') return undefined
      throw error
    })
    const steps = settings === undefined ? ['set api.restapi.ui to true'] : stepsToPublicLinks(settings)
    const gateway = settings?.publicGateway
    if (gateway === undefined || steps.length > 0)
      throw new CtlError(`there is no public link yet. An operator must ${steps.join(', ')}, and restart the peer`)
    const { namespace, root, segments } = parseContentPath(path)
    const isNamed = entry.type === 'file' && segments.length > 0
    // A link to a name follows that name. Any other link has the entry's own CID, so that it does not reveal the folder
    // around the entry.
    const url =
      namespace === 'ipns'
        ? linkAtGateway(gateway, 'ipns', root) + segments.map(encodeURIComponent).join('/')
        : linkAtGateway(gateway, 'ipfs', entry.cid) +
          (isNamed ? `?filename=${encodeURIComponent(segments.at(-1)!)}` : '')
    await io.writeOut(`${context.json ? encodeJson({ url, cid: entry.cid }, jsonIndentSpaces) : printable(url)}\n`)
  }
}
