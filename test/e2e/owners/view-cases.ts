/** The requests with which `view.e2e.ts` tries each route that the token of an owner, or one for some names, may call. */

import { generateKeyPairSync } from 'node:crypto'
import { blockFramesType, type Routes, routes } from '@quorate/client/api'

/** What a request is about. */
export interface Target {
  readonly cid: string
  /** Is in the trash. */
  readonly removed: string
  readonly label: string
  /** The IPNS name of the label. It points to `cid`. */
  readonly key: string
}

export interface Request {
  /** With the query. */
  readonly path: string
  readonly body?: string | FormData
  readonly type?: string
}

/** @param uploadPath - of a new upload URL of the caller, for the route `upload` */
export type Case = (target: Target, uploadPath: string) => readonly (string | Request)[]

export function upload(path: string, text: string): Request {
  const body = new FormData()
  body.append('file', new Blob([text]), 'file')
  return { path: `${path}${path.includes('?') ? '&' : '?'}cid-version=1&raw-leaves=true`, body }
}

const json = (path: string, value: object): Request => ({ path, body: JSON.stringify(value), type: 'application/json' })
/** A difference that sends nothing, and claims that its root exists. Its only frame is short enough to be ASCII. */
function difference(path: string, note: object): Request {
  const text = JSON.stringify(note)
  return { path, body: `\0\0\0\0\0${String.fromCharCode(text.length + 1)}${text}`, type: blockFramesType }
}
const selections =
  (path: string): Case =>
  ({ removed }) => [`${path}?cids=${removed}`, `${path}?all=true`]
const withLocal = (path: string): string[] => [path, `${path}?local=true`]

/** Anybody can resolve an IPNS name, so an unknown one gets another answer on these routes. */
export const resolving: ReadonlySet<string> = new Set<keyof Routes>(['pinIpns', 'unpinIpns', 'follow', 'contentIpns'])

/** Anybody can read content, so the answers of these routes differ between CIDs. */
export const reading: ReadonlySet<string> = new Set<keyof Routes>(['content', 'contentIpns', 'listing', 'downloadUrl'])

export const cases: Readonly<Record<string, Case>> = {
  version: () => ['/version'],
  health: () => ['/health'],
  healthReady: () => ['/health/ready'],
  openapi: () => ['/openapi.json'],
  ownOwner: () => ['/owner'],
  events: () => ['/events', '/events?types=stats'],
  add: () => [upload('/add?name=mine', 'of everybody')],
  beginUpload: () => ['/add/uploads?local=true'],
  uploadPart: () => [difference('/add/uploads/unknown', {})],
  cancelUpload: () => ['/add/uploads/unknown'],
  uploadUrl: () => [json('/upload-urls', { owner: 'bob' })],
  upload: (_target, uploadPath) => [
    { path: `${uploadPath}?name=mine&cid-version=1&raw-leaves=true`, body: 'of everybody' },
    { path: uploadPath, body: 'again' }
  ],
  content: ({ cid }) => ['', '?format=tar', '?format=car', '?format=raw'].map((query) => `/ipfs/${cid}${query}`),
  contentIpns: ({ key }) => [`/ipns/${key}`],
  listing: ({ cid }) => [`/ls?path=/ipfs/${cid}`],
  downloadUrl: ({ cid }) => [json('/download-urls', { path: `/ipfs/${cid}` })],
  download: () => ['/download/wrong'],
  allocations: () => ['/allocations'],
  allocation: ({ cid }) => [`/allocations/${cid}`],
  statusAll: ({ cid }) => [...withLocal('/pins'), `/pins?cids=${cid}`, '/pins?filter=pinned'],
  statusCount: () => withLocal('/pins/count'),
  search: () => ['', '?name=secret', '?meta-secret=', '?status=pinned'].map((query) => `/pins/search${query}`),
  sizes: ({ cid }) => ['/sizes', `/sizes?cids=${cid}`],
  largestPins: () => ['/sizes/largest'],
  status: ({ cid }) => withLocal(`/pins/${cid}`),
  pinClaims: ({ cid, removed }) => [`/pins/${cid}/claims`, `/pins/${removed}/claims`],
  pin: ({ cid, removed }) => [`/pins/${removed}?pin-update=${cid}`, `/pins/${cid}?mode=direct`, `/pins/${cid}`],
  pinMany: ({ cid }) => [{ path: '/pins?merge=true', body: `{"cid":"${cid}"}\n`, type: 'application/x-ndjson' }],
  pinIpfs: ({ cid }) => [`/pins/ipfs/${cid}`],
  pinIpld: ({ cid }) => [`/pins/ipld/${cid}`],
  pinIpns: ({ key }) => [`/pins/ipns/${key}`],
  unpin: ({ cid }) => [`/pins/${cid}`],
  unpinIpfs: ({ cid }) => [`/pins/ipfs/${cid}`],
  unpinIpld: ({ cid }) => [`/pins/ipld/${cid}`],
  unpinIpns: ({ key }) => [`/pins/ipns/${key}`],
  recover: ({ cid }) => withLocal(`/pins/${cid}/recover`),
  recoverAll: () => withLocal('/pins/recover'),
  removedPins: selections('/trash'),
  restorePins: selections('/trash/restore'),
  purgePins: selections('/trash'),
  names: () => ['/names'],
  nameCreate: ({ label }) => [`/names/${label}`],
  nameRemove: ({ label, key }) => [`/names/${key}`, `/names/${label}`],
  namePublish: ({ label, key, removed }) => [label, key].map((name) => `/names/${name}/publish?value=${removed}`),
  nameRename: ({ label, key }) => [label, key].map((name) => `/names/${name}/rename?to=renamed`),
  nameImport: ({ label }) => [json(`/names/${label}/import`, { key: newKey() })],
  nameVersions: ({ label, key }) => [`/versions/${label}`, `/versions/${key}`],
  uploadVersion: ({ label, key }) => [label, key].map((name) => upload(`/versions/${name}/upload`, 'a version')),
  publishVersion: ({ label, key, cid }) => [`/versions/${label}/${cid}`, `/versions/${key}/${cid}`],
  rollBack: ({ label, key }) => [`/versions/${label}/rollback`, `/versions/${key}/rollback`],
  follows: () => ['/follows'],
  follow: ({ key }) => [`/follows/ipns/${key}`],
  unfollow: ({ key }) => [`/follows/ipns/${key}`],
  filesStatus: () => ['/files'],
  filesStat: ({ label }) => [`/files/stat?path=/${label}`, `/files/stat?path=/../${label}`],
  filesList: ({ label }) => ['/files/ls', `/files/ls?path=/${label}`],
  filesFind: ({ label }) => ['/files/find?name=*', `/files/find?path=/${label}&name=file`],
  filesRead: ({ label }) => [`/files/read?path=/${label}/file`],
  filesWrite: ({ label }) => [
    upload(`/files/write?path=/mine&create=true`, 'mine'),
    upload(`/files/write?path=/${label}/file`, 'x')
  ],
  filesAdd: ({ label }) => [upload('/files/add?path=/', 'mine'), upload(`/files/add?path=/${label}/`, 'mine')],
  filesMkdir: ({ label }) => [`/files/mkdir?path=/${label}/below`],
  filesCopy: ({ label }) => [`/files/cp?from=/${label}&to=/mine`],
  filesMove: ({ label }) => [`/files/mv?from=/${label}&to=/mine`],
  filesRemove: ({ label }) => [`/files/rm?path=/${label}&recursive=true`],
  filesChmod: ({ label }) => [`/files/chmod?path=/${label}&mode=700`],
  filesTouch: ({ label }) => [`/files/touch?path=/${label}`],
  filesCopies: () => ['/files/copies?replication-min=1&replication-max=1'],
  filesRepair: () => ['/files/repair'],
  filesRemoved: ({ label }) => ['/files/removed', `/files/removed?path=/${label}`],
  filesRestore: ({ label }) => [`/files/restore?path=/${label}/removed`],
  filesSynced: ({ label }) => [`/files/synced?path=/${label}&at=2100-01-01T00:00:00Z`],
  filesVersions: ({ label }) => [`/files/versions?path=/${label}`],
  filesPurge: () => ['/files/removed?path=/'],
  syncBase: ({ label, cid }) => [json(`/sync/base?path=/${label}`, { parts: [cid] })],
  syncOpen: ({ label, cid }) => [
    difference(`/sync/open?path=/${label}&base=${cid}`, { parts: [] }),
    difference('/sync/open?path=/absent', { parts: [cid] })
  ],
  syncPart: ({ cid }) => [difference('/sync/part', { root: cid })],
  sync: ({ cid }) => ['', `&base=${cid}`].map((base) => difference(`/sync?path=/absent${base}`, { root: cid })),
  syncStatus: ({ label }) => [`/sync/status?request=${label}`],
  versionPart: ({ label, cid }) => [difference(`/versions/${label}/difference/part`, { root: cid })],
  openVersion: ({ label, cid }) => [difference(`/versions/${label}/difference/open?base=${cid}`, { parts: [] })],
  uploadDifference: ({ label, cid }) => [difference(`/versions/${label}/difference/upload?base=${cid}`, { root: cid })]
}

/** A private Ed25519 key as a protobuf of libp2p, in base64. */
function newKey(): string {
  const { d, x } = generateKeyPairSync('ed25519').privateKey.export({ format: 'jwk' })
  const parts = [Buffer.of(8, 1, 18, 64), Buffer.from(d!, 'base64url'), Buffer.from(x!, 'base64url')]
  return Buffer.concat(parts).toString('base64')
}

type Rule = Pick<Routes['id'], 'method' | 'path' | 'role' | 'ownerRole' | 'forNames'> & { readonly name: string }
export const allRoutes: readonly Rule[] = Object.entries(routes).map(([name, route]) => ({ name, ...route }))
export const ownerRoutes: readonly Rule[] = allRoutes.filter(
  ({ role, ownerRole }) => role === 'none' || ownerRole !== undefined
)
