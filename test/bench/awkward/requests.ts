/** The requests that bring an awkward DAG to a peer, and that take it through each route of an owner. */

import { blockFramesType, encodeFrames, textFrame } from '@quorate/client/api'
import { CID } from 'multiformats/cid'
import type { AwkwardDag } from '../../../packages/ipfs/test/awkward-dags.ts'
import { archive } from '../../../packages/ipfs/test/blocks.ts'
import { form, type Heavy, ownerCommands } from '../../e2e/owners/heavy-requests.ts'
import { cases, ownerRoutes } from '../../e2e/owners/view-cases.ts'

export type Request = Omit<Heavy, 'body'> & { readonly body?: Buffer | string | FormData }

export const post = (path: string, more: Partial<Request> = {}): Request => ({ method: 'POST', path, ...more })
export const get = (path: string): Request => ({ method: 'GET', path })
export const json = (value: object) => ({ type: 'application/json', body: JSON.stringify(value) })
export const carOf = ({ root, blocks }: AwkwardDag) => form([['car', archive([root], blocks)]])

async function framesOf(blocks: readonly { cid: string; bytes?: Uint8Array }[], root?: string) {
  const frames = blocks.map(({ cid, bytes }) => ({ cid: CID.parse(cid).bytes, bytes }))
  const all = root === undefined ? frames : [...frames, textFrame(JSON.stringify({ root }))]
  return {
    type: blockFramesType,
    body: Buffer.concat(await Array.fromAsync(encodeFrames(all), (one) => Buffer.from(one)))
  }
}

/** The requests expect the DAG as a pin, at `/d` in the tree, and as the value of the name `d`, which has this key. */
export async function requestsFor(dag: AwkwardDag, key: string): Promise<Request[]> {
  const { root, top, chunk, blocks } = dag
  const [file, frames] = [`/d${dag.file}`, await framesOf(blocks, root)]
  const opening = await framesOf([{ cid: root }, { cid: top }, { cid: chunk, bytes: Buffer.of() }])
  const own = [
    ...['/d/top', file].flatMap((path) => [
      ...['ls', 'stat', 'read'].map((name) => get(`/files/${name}?path=${path}`)),
      get(`/files/ls?path=${path}&limit=0`),
      ...['touch?', 'chmod?mode=700&', 'rm?recursive=true&'].map((name) => post(`/files/${name}path=${path}`)),
      post(`/files/restore?path=${path}&to=/restored&force=true`),
      ...['cp', 'mv'].map((name) => post(`/files/${name}?from=${path}&to=${path}x`)),
      post(`/sync/base?path=${path}x`, json({}))
    ]),
    ...['offset=1', 'offset=9000000000', 'truncate=true'].map((how) =>
      post(`/files/write?path=${file}&${how}`, { body: 'ab' })
    ),
    post(`/files/write?path=${file}&offset=1`, { body: Buffer.alloc(3e6, 1) }),
    post(`/files/add?path=${file}x`, form([['f', Buffer.of(1)]])),
    get(`/ipfs/${root}${dag.file}`),
    post(`/api/v0/dag/get?arg=/ipld/${top}/Links`),
    get(`/ipfs/${top}?format=car&dups=true`),
    post(`/pins/ipfs/${root}${dag.file}`),
    post(`/sync/open?path=/d&base=${root}`, opening),
    ...['/sync/part', `/sync?path=/d&base=${root}`, '/versions/d/difference/upload'].map((path) => post(path, frames))
  ]
  const topBlock = form([['block', blocks.find(({ cid }) => cid === top)!.bytes]])
  const special: Record<string, readonly [query: string, body?: Partial<Request>]> = {
    'dag/import': ['', carOf(dag)],
    'block/put': ['cid-codec=dag-pb&allow-big-block=true&pin=true', topBlock],
    'dag/put': ['input-codec=dag-pb&allow-big-block=true', topBlock],
    refs: [`arg=${top}&recursive=true`],
    'object/patch/add-link': [`arg=${top}&arg=new&arg=${chunk}`],
    'object/patch/rm-link': [`arg=${top}&arg=0`],
    'object/diff': [`arg=${top}&arg=${blocks.at(-3)!.cid}`],
    'pin/update': [`arg=${root}&arg=${top}&unpin=false`],
    'pin/ls': ['type=all'],
    'name/publish': [`arg=${top}&key=d`],
    'files/stat': ['arg=/d/top&with-local=true'],
    'files/ls': ['arg=/d/top&long=true'],
    'files/cp': [`arg=/ipfs/${top}&arg=/d/copy`],
    'files/mv': [`arg=${file}&arg=/d/moved`],
    'files/chmod': [`arg=600&arg=${file}`]
  }
  const proxy = ownerCommands().map(([name, command]) => {
    const [query, body] = special[name] ?? [`arg=${name.startsWith('files/') ? file : top}`]
    return post(`/api/v0/${name}?${query}`, body ?? (command.file ? form([['f', Buffer.of(1)]]) : {}))
  })
  const rest = ownerRoutes.flatMap(({ name, method }) =>
    // The stream of events never ends, and an upload URL takes no DAG.
    (name === 'events' || name === 'upload' ? [] : cases[name]!({ cid: top, removed: root, label: 'd', key }, '')).map(
      (one): Request => ({ method, ...(typeof one === 'string' ? { path: one } : one) })
    )
  )
  const isLast = ({ method, path }: Request): number => Number(method === 'DELETE' || path.includes('rename'))
  return [...own, ...proxy, ...rest].sort((a, b) => isLast(a) - isLast(b))
}
