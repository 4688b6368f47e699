/** Generates the tables of routes and limits in `docs/reference/api-*.md` from `client/src/api`. */

import {
  backupLimits,
  denialLimits,
  frameLimits,
  listingLimits,
  maxTrashCids,
  maxTreePathBytes,
  pinLimits,
  type Routes,
  routes,
  sizeLimits,
  syncLimits
} from '@quorate/client/api'
import { addParameters, routeNotes as notes, pinParameters } from '@quorate/client/openapi'
import { table } from './printed-page.ts'

const answers = {
  object: 'JSON',
  stream: 'JSON lines',
  none: 'empty (204)',
  add: 'JSON lines, or an array',
  bytes: 'binary',
  events: 'server-sent events'
} as const

interface Page {
  /** The file name in `docs/reference/`. */
  readonly file: string
  /** Matches the paths of the routes that the page lists. */
  readonly paths: RegExp
  /** The maximum of each quantity, by its description. */
  readonly limits?: Readonly<Record<string, string>>
}

const count = (value: number): string => value.toLocaleString('en-US')
const size = (bytes: number): string => (bytes >= 2 ** 20 ? `${bytes / 2 ** 20} MiB` : `${bytes / 2 ** 10} KiB`)

export const pages: readonly Page[] = [
  {
    file: 'api-pins.md',
    paths: /^\/(?:pins|allocations|sizes|replacements)\b/,
    limits: {
      'Hash in the CID of a pin': `${count(pinLimits.digestBytes)} bytes`,
      'Name of a pin': `${count(pinLimits.nameCharacters)} characters`,
      'Metadata entries of a pin': count(pinLimits.metadataEntries),
      'All metadata keys and values of a pin together': `${count(pinLimits.metadataCharacters)} characters`,
      'Origins of a pin': `${count(pinLimits.origins)} addresses`,
      'Allocations of a pin': `${count(pinLimits.allocations)} peers`,
      '`cids` of `/sizes`': `${count(sizeLimits.cids)} CIDs`,
      '`limit` of `/sizes/largest`': `${count(sizeLimits.largest)} pins`
    }
  },
  { file: 'api-add.md', paths: /^\/add\b/ },
  {
    file: 'api-content.md',
    paths: /^\/(?:ip[fn]s\/\*|ls$|download\b)/,
    limits: { '`limit` of `/ls`': `${count(listingLimits.max)} entries` }
  },
  {
    file: 'api-files.md',
    paths: /^\/files\b/,
    limits: { 'A path in the tree': `${count(maxTreePathBytes)} bytes of UTF-8` }
  },
  {
    file: 'api-sync.md',
    paths: /^\/(?:sync|versions\/:name\/difference)\b/,
    limits: {
      'Parts that one request lists': count(syncLimits.parts),
      'New blocks plus children of opened blocks, in one request': count(syncLimits.blocks),
      'A response from an `…/open` route': size(syncLimits.answerBytes),
      'One piece of a `spooled` body': size(syncLimits.spoolBytes)
    }
  },
  { file: 'api-names.md', paths: /^\/(?:names|follows|versions)\b(?!.*\/difference\/)/ },
  {
    file: 'api-trash.md',
    paths: /^\/(?:trash|ipfs\/unexplained)\b/,
    limits: { 'CIDs in `cids`': count(maxTrashCids) }
  },
  {
    file: 'api-denials.md',
    paths: /^\/(?:denials|erasures)\b/,
    limits: { 'Length of `reason`': `${count(denialLimits.reason)} characters` }
  },
  { file: 'api-access.md', paths: /^\/(?:tokens?|owners?|upload)\b/ },
  {
    file: 'api-cluster.md',
    paths: /^\/(?:id|identity|version|openapi|health|peers|agent|datacenters|ipfs\/gc|monitor|mirrors|workers|policy)\b/
  },
  { file: 'api-events.md', paths: /^\/events$/ },
  {
    file: 'api-backups.md',
    paths: /^\/backup\b/,
    limits: {
      'The CID in a frame': `${count(frameLimits.cidBytes)} bytes`,
      'The content of a frame': size(frameLimits.contentBytes),
      'Frames in a request to `/backup/blocks` or `/backup/stored`': count(backupLimits.cids),
      'Pins in `POST /backup/pins`': count(backupLimits.pins),
      'All text frames of `POST /backup/pins` together': size(backupLimits.pinBytes),
      'The body of `POST /backup/extras/:kind` or `POST /backup/names/import`': size(backupLimits.extraBytes),
      'The body of `POST /backup/owners`': size(backupLimits.ownersBytes),
      'The body of `POST /backup/series`': size(backupLimits.seriesBytes)
    }
  }
]

export function printedPart({ file, paths, limits }: Page): string {
  const printed = routeTable(paths).replaceAll(`](${file}#`, '](#')
  if (limits === undefined) return printed
  return `${printed}\n## Limits\n\n${table(['What', 'Maximum'], Object.entries(limits))}`
}

function routeTable(paths: RegExp): string {
  const names = (Object.keys(notes) as (keyof Routes)[]).filter((name) => paths.test(routes[name].path))
  const parametersOf = (list: readonly string[]): string => {
    if (list === pinParameters) return '[pin parameters](api-pins.md#parameters-of-a-pin)'
    if (list === addParameters)
      return '[pin parameters](api-pins.md#parameters-of-a-pin), [upload parameters](api-add.md#parameters-of-adding)'
    return list.map((name) => `\`${name}\``).join(', ')
  }
  const rows = names.map((name) => {
    const { method, path, answer, role, ownerRole, isInternal } = routes[name]
    return [
      `\`${method}\``,
      `\`${path}\``,
      parametersOf(notes[name].parameters),
      answers[answer.kind],
      role,
      ownerRole ?? (role === 'none' ? 'none' : 'not allowed'),
      (isInternal ? '**[Internal](http-api.md#routes).** ' : '') + notes[name].meaning
    ]
  })
  return table(
    ['Method', 'Path', 'Parameters', 'Response', 'Required role', 'Required role for owners', 'Description'],
    rows
  )
}
