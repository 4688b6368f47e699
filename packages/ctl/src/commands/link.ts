/** `link`: prints a URL at which anybody can read a file or folder, without a token. Private content gets a share. */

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
  examples: ['link $CID/photo.jpg', 'link blog', 'link --expire-in 7d /photos/sea.jpg'],
  options: {
    keep: {
      type: 'boolean',
      describe: 'Create a share of public content too: its link survives changes, and can be ended'
    },
    'expire-in': { type: 'string', describe: 'End the share after this time, such as 72h or 7d' },
    yes: { type: 'boolean', describe: 'Confirm a share of the whole tree' }
  },
  operands: contentOperand,
  run: async (args, context) => {
    const { client, io, signal, warn } = context
    if (args.text('dc') !== '') throw new CtlError('"link" does not take --dc. Ask a peer of that datacenter')
    const [address, expireAtMs] = [args.operands[0]!, readExpiry(args)]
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
    if (args.flag('keep') && namespace === 'ipns')
      throw new CtlError(`a link to ${JSON.stringify(address)} follows that name, so --keep cannot keep one version`)
    const isInTree = IN_TREE.test(address)
    const tree = isInTree ? await client.files.status({ signal }) : undefined
    const isPrivate = async (): Promise<boolean> =>
      tree ? !tree.isPublic : namespace !== 'ipns' && (await client.content.isPrivate(entry.cid, { signal }))
    const keeps = args.flag('keep') || (await isPrivate())
    if (expireAtMs !== undefined && !keeps) throw new CtlError('option --expire-in needs --keep for public content')
    if (keeps && entry.type === 'other')
      throw new CtlError(`only a file or folder can be shared. To publish ${entry.cid}, pin it with --public`)
    if (isInTree && segments.length === 0 && !args.flag('yes')) {
      const danger = 'a link to / lets its holder read every file in the tree'
      if (keeps) throw new CtlError(`${danger}. Add --yes to confirm`)
      await warn(danger)
    }
    const shown = (isInTree ? ['', ...segments].join('/') : path) + (entry.type === 'directory' ? '/' : '')
    const copies = tree && {
      replicationFactorMin: tree.replicationFactorMin,
      replicationFactorMax: tree.replicationFactorMax
    }
    const share = keeps
      ? await createShare(client, { cid: entry.cid, path: shown }, { ...copies, expireAtMs, signal })
      : undefined
    const isNamed = entry.type === 'file' && segments.length > 0 && segments.at(-1) !== entry.cid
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
          'save a copy, and ending the share does not take that back.\n' +
          `To end the share: quorate-ctl pin rm ${share.id}\n`
      )
    else if (isInTree && io.stderrIsTty) await warn('this link may stop working after a change. --keep prevents that')
  }
}
