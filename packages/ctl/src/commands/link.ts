/** `link`: prints a URL at which anybody can read a file or folder, without a token. */

import { formatBytes } from '@quorate/base/format-bytes'
import {
  ApiError,
  createShare,
  encodeJson,
  linkAtGateway,
  linkSettingsRoute,
  parseContentPath,
  stepsToPublicLinks
} from '@quorate/client'
import { readExpiry } from '../arguments.ts'
import type { Command } from '../command.ts'
import { contentOperand, IN_TREE, list, readAddress } from '../content/address.ts'
import { jsonIndentSpaces } from '../context.ts'
import { CtlError } from '../io.ts'
import { printable } from '../layout.ts'

export const command: Command = {
  examples: ['link $CID/photo.jpg', 'link blog', 'link --keep --expire-in 7d /photos/sea.jpg'],
  options: {
    keep: { type: 'boolean', describe: 'Create a share: its link survives later changes, and can be ended' },
    'expire-in': { type: 'string', describe: 'With --keep: end the share after this time, such as 72h or 7d' },
    yes: { type: 'boolean', describe: 'With --keep: confirm a link to the whole tree' }
  },
  operands: contentOperand,
  run: async (args, context) => {
    const { client, io, signal, warn } = context
    if (args.text('dc') !== '') throw new CtlError('"link" does not take --dc. Ask a peer of that datacenter')
    const [address, keeps, expireAtMs] = [args.operands[0]!, args.flag('keep'), readExpiry(args)]
    if (expireAtMs !== undefined && !keeps) throw new CtlError('option --expire-in needs --keep')
    const path = await readAddress(address, context)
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
    if (keeps && namespace === 'ipns')
      throw new CtlError(`a link to ${JSON.stringify(address)} follows that name, so --keep cannot keep one version`)
    const isInTree = IN_TREE.test(address)
    if (isInTree && segments.length === 0 && !args.flag('yes')) {
      const danger = 'a link to / lets its holder read every file in the tree'
      if (keeps) throw new CtlError(`${danger}. Add --yes to confirm`)
      await warn(danger)
    }
    const shown = (isInTree ? ['', ...segments].join('/') : path) + (entry.type === 'directory' ? '/' : '')
    const copies = keeps && isInTree ? await client.files.status({ signal }) : {}
    const share = keeps
      ? await createShare(client, { cid: entry.cid, path: shown }, { ...copies, expireAtMs, signal })
      : undefined
    const isNamed = entry.type === 'file' && segments.length > 0
    // wget and curl name a download after the end of the URL's path. A link with a CID cannot have a name there.
    const beforeName = share === undefined ? '?filename=' : '/'
    // A link to a name follows that name. Any other link has the entry's own CID, so that it does not reveal the folder
    // around the entry.
    const url =
      namespace === 'ipns'
        ? linkAtGateway(gateway, 'ipns', root) + segments.map(encodeURIComponent).join('/')
        : linkAtGateway(gateway, share ? 'share' : 'ipfs', share?.id ?? entry.cid) +
          (isNamed ? beforeName + encodeURIComponent(segments.at(-1)!) : '')
    const answer = { url, cid: entry.cid, ...(share && { share: share.id }) }
    await io.writeOut(`${context.json ? encodeJson(answer, jsonIndentSpaces) : printable(url)}\n`)
    if (share !== undefined)
      await io.writeErr(
        `The link keeps showing this version, which uses about ${formatBytes(entry.size)}. Whoever gets it can ` +
          'save a copy or the CID, and ending the share does not take those back.\n' +
          `To end the share: quorate-ctl pin rm ${share.id}\n`
      )
    else if (isInTree && io.stderrIsTty) await warn('this link may stop working after a change. --keep prevents that')
  }
}
