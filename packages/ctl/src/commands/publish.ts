/**
 * `publish`, `name versions` and `name rollback`: the commands that manage the versions of a website.
 * `ipfs-cluster-ctl` has no equivalent.
 */

import { realpathSync } from 'node:fs'
import { formatTime, type NameVersions, nameVersionsCodec, parseKeep, versionLimits } from '@quorate/client'
import type { Command } from '../command.ts'
import { excludeFlags, readExclusions } from '../exclusions.ts'
import { CtlError, exitCodes } from '../io.ts'
import { layoutSecond, printable } from '../layout.ts'
import { pinFlags, readPinFlags, readWaitTimeout } from '../pin-flags.ts'
import { openBar } from '../progress.ts'
import { refuseSecrets, secretFlags } from '../secrets.ts'
import { SkippedFiles } from '../skipped-files.ts'
import { listFolder, measureSources, type WalkOptions } from '../sources.ts'

const {
  name: _name,
  'expire-in': _expiry,
  protect: _protect,
  public: _public,
  private: _private,
  ...placementFlags
} = pinFlags

export const command: Command = {
  examples: ['publish --name blog ./public', 'publish --name blog --hidden --keep all ./public'],
  options: {
    name: { alias: 'n', type: 'string', default: '', describe: 'The name to switch, from `name create`' },
    keep: {
      type: 'string',
      describe: `How many versions stay pinned, or all. By default as many as before, at first ${versionLimits.defaultKeep}`
    },
    hidden: { alias: 'H', type: 'boolean', describe: 'Include hidden files, such as .well-known' },
    quiet: { alias: 'q', type: 'boolean', describe: 'Print only the CID' },
    ...excludeFlags,
    ...secretFlags,
    ...placementFlags,
    'wait-timeout': {
      alias: 'wt',
      type: 'string',
      default: '0s',
      describe: 'Stop waiting for the copies after this time. 0s: no limit'
    }
  },
  operands: { usage: '<folder>', min: 1, max: 1 },
  run: async (args, context) => {
    const { client, signal } = context
    const name = args.text('name')
    if (name === '') throw new CtlError('option --name is missing. Create a name with: quorate-ctl name create blog')
    const keep = args.has('keep') ? args.parsed('keep', (text) => parseKeep(text, 'it')) : 0
    const pin = readPinFlags(args)
    const timeoutMs = readWaitTimeout(args)
    const quiet = args.flag('quiet')
    const excludes = await readExclusions(args, args.operands)
    const walk = { recursive: true, hidden: args.flag('hidden'), excludes, signal }
    const folder = siteFolder(args.operands[0] ?? '', walk)
    const [skipped, secrets] = [new SkippedFiles(), []]
    const totalBytes = await measureSources([folder], { ...walk, skipped, secrets }, quiet ? -1 : undefined)
    if (!args.flag('allow-secrets')) refuseSecrets(secrets)
    await skipped.warn(context)
    const bar = quiet ? undefined : await openBar(context, totalBytes)
    const { uploadVersion } = await import('../sync/upload-version.ts')
    const cid = await uploadVersion(context, { source: folder, name, pin, keep, walk, bar }).finally(() => bar?.clear())
    const timeout = timeoutMs > 0 ? [AbortSignal.timeout(timeoutMs)] : []
    const options = { keep, pin, signal: AbortSignal.any([signal, ...timeout]) }
    const before = await client.versions.list(name, { signal })
    const versions = await client.versions.publish(name, cid, options).catch((cause: unknown) => {
      if (timeout[0]?.aborted !== true) throw cause
      const message = `${cid} did not get its copies within ${timeoutMs} ms. See quorate-ctl name versions ${name}`
      throw new CtlError(message, { exitCode: exitCodes.timedOut, cause })
    })
    await context.print(nameVersionsCodec, versions, quiet ? () => cid : layoutCurrent)
    for (const line of describeDropped(before, versions)) await context.io.writeErr(`${line}\n`)
  }
}

/** Names each version that a publication has dropped, and says how to get it back. */
function describeDropped(before: NameVersions, { name, versions, dropped }: NameVersions): string[] {
  const gone = before.versions.filter(({ cid }) => !versions.some((version) => version.cid === cid))
  return gone.map(({ number, cid }) => {
    const keptUntilMs = dropped.find((version) => version.cid === cid)?.keptUntilMs
    const advice =
      keptUntilMs === undefined
        ? 'Its content is not kept'
        : `It is kept until ${layoutSecond(keptUntilMs)}, unless its space is needed. Restore it with: quorate-ctl name rollback ${printable(name)} ${number}`
    return `dropped version ${number}: ${cid}. ${advice}`
  })
}

/**
 * Checks the folder to publish, and returns its real path. A symbolic link, such as `dist` pointing to a release
 * folder, is resolved, because otherwise the link itself would be uploaded.
 *
 * @throws {CtlError} if the path is not a readable folder, or has no files to publish
 */
function siteFolder(path: string, { hidden, excludes }: WalkOptions): string {
  const refusal = (reason: string, cause?: unknown) =>
    new CtlError(`cannot publish ${JSON.stringify(path)}: ${reason}`, { cause })
  let entries: ReturnType<typeof listFolder>
  try {
    entries = listFolder(path)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw refusal(code === 'ENOTDIR' ? 'it is not a folder' : message, error)
  }
  // Reject an empty folder, so that a failed build does not replace the site.
  const shown = entries.filter(({ name }) => hidden || !name.startsWith('.'))
  if (shown.length === 0)
    throw refusal(entries.length === 0 ? 'the folder is empty' : 'it has only hidden files, which need --hidden')
  if (shown.every(({ name, kind }) => excludes?.(name, kind.isDirectory()))) throw refusal('all its files are excluded')
  return realpathSync(path)
}

export const nameVersions: Command = {
  examples: ['name versions blog'],
  operands: { usage: '<name>', min: 1, max: 1 },
  run: async (args, context) => {
    const versions = await context.client.versions.list(args.operands[0] ?? '', { signal: context.signal })
    await context.print(nameVersionsCodec, versions, layoutVersions)
  }
}

export const nameRollback: Command = {
  examples: ['name rollback blog'],
  operands: { usage: '<name> [<version>]', min: 1, max: 2 },
  run: async ({ operands: [name = '', to] }, context) => {
    if (to !== undefined && !/^[1-9]\d{0,14}$/.test(to))
      throw new CtlError(`the version must be a number from quorate-ctl name versions, not ${JSON.stringify(to)}`)
    const versions = await context.client.versions.rollBack(name, { to: Number(to ?? 0), signal: context.signal })
    await context.print(nameVersionsCodec, versions, layoutCurrent)
  }
}

function layoutCurrent({ name, key, versions }: NameVersions): string {
  const current = versions.find(({ isCurrent }) => isCurrent)
  const state =
    current === undefined ? 'was changed again meanwhile' : `is at version ${current.number}: ${current.cid}`
  return `${printable(name)} ${state}\n/ipns/${key}`
}

function layoutVersions({ name, versions, dropped, pending }: NameVersions): string {
  const lines = [
    ...pending.map(({ cid, sinceMs }) => `- | ${cid} | ${formatTime(sinceMs)} | not published yet`),
    ...versions.map(({ number, cid, publishedAtMs, by, isCurrent }) =>
      [number, cid, formatTime(publishedAtMs), printable(by), ...(isCurrent ? ['current'] : [])].join(' | ')
    ),
    ...dropped.map(
      ({ number, cid, publishedAtMs, by, keptUntilMs }) =>
        `${number} | ${cid} | ${formatTime(publishedAtMs)} | ${printable(by)} | dropped, kept until ${formatTime(keptUntilMs)}`
    )
  ]
  return lines.join('\n') || `${printable(name)} has no versions`
}
