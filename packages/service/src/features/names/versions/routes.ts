/** The REST routes for the versions of a name and for follows, under `/versions` and `/follows`. */

import {
  ApiError,
  type CidString,
  defaultAddOptions,
  describeShortfall,
  type NameVersions,
  routes
} from '@quorate/client/api'
import {
  allowedName,
  type Call,
  checkRecordTimes,
  type DeniedPathsComponents,
  peerFor,
  type RouteServer,
  refuseWithTargets
} from '@quorate/http'
import type { ClusterPeer, TreeUpload, VersionsApi } from '@quorate/ports'
import type { ContentReader } from '../../../api/rest/content-reader.ts'
import { type FrameGroups, framesRoute } from '../../../api/rest/frames.ts'
import { uploadRoute } from '../../../api/rest/routes/add.ts'
import { Difference } from '../../../content/upload/difference.ts'
import { checkParts, storePart } from '../../../content/upload/parts.ts'

export function versionRoutes(
  server: RouteServer,
  peer: ClusterPeer,
  rules: DeniedPathsComponents,
  reader: ContentReader
): void {
  /**
   * Returns the operations on versions for the request's sender, and the name in the request. Throws if the sender may
   * not use that name.
   */
  async function allowed({
    params,
    sender,
    signal
  }: Call<{ readonly name: string }, unknown, unknown>): Promise<[VersionsApi, string]> {
    const { names, versions } = peerFor(peer, sender)
    return [versions, await allowedName(names, sender, params.name, { signal })]
  }
  server.object(routes.nameVersions, async (call) => {
    const [versions, which] = await allowed(call)
    return await versions.list(which, { signal: call.signal })
  })
  uploadRoute(server, routes.uploadVersion, async function* (entries, call) {
    const [versions, which] = await allowed(call)
    yield* versions.upload(which, entries, call.query, { signal: call.signal, by: call.by })
  })

  /** The base may be any version that the name keeps, so that a concurrent publication does not disturb this one. */
  async function targetOf(
    frames: FrameGroups,
    call: Call<{ readonly name: string }, { readonly base: CidString | undefined }, unknown>
  ) {
    const { query, sender, signal } = call
    const { base } = query
    const [versions, which] = await allowed(call)
    const checkBase = async (): Promise<NameVersions> => {
      const found = await versions.list(which, { signal })
      if (base !== undefined && !found.versions.some(({ cid }) => cid === base))
        throw new ApiError('name-changed', `${base} is not a version of ${found.name}`)
      return found
    }
    const { key: name, versions: kept } = await checkBase()
    // The oldest version goes first. A server decides what is really replaced when it stages the new one.
    const oldest = kept.findLast(({ isPinned }) => isPinned !== true)?.cid
    const replaced = sender?.owner && oldest ? await peer.ownerClaims.get(sender.owner, oldest, { signal }) : undefined
    const replacedBytes = replaced?.bytes ?? 0
    const openParts = () => peerFor(peer, sender).files.upload({ signal, isPart: true, name, replacedBytes })
    const init = { frames, base, blocks: peer.blocks, denyList: rules.denyList, signal }
    return { versions, which, init, checkBase, openParts, replacedBytes }
  }
  framesRoute(server, routes.openVersion, async (frames, call) =>
    new Difference((await targetOf(frames, call)).init).open()
  )
  framesRoute(server, routes.versionPart, async (frames, call) => {
    const { init, openParts } = await targetOf(frames, { ...call, query: { base: undefined } })
    using upload = await openParts()
    return await storePart(upload, init)
  })
  framesRoute(server, routes.uploadDifference, async (frames, call) => {
    const { query, signal, by } = call
    const { versions, which, init, checkBase, openParts, replacedBytes } = await targetOf(frames, call)
    using open = new DisposableStack()
    let upload: TreeUpload | undefined
    const proof = new Difference({
      ...init,
      async checkParts(parts) {
        upload = open.use(await openParts())
        await checkParts(upload, parts)
      }
    })
    const difference = {
      replacedBytes,
      keep: query.keep ?? 0,
      get parts() {
        return proof.parts
      },
      base: query.base,
      elsewhere: reader.elsewhere,
      get root() {
        return proof.root
      },
      async *read() {
        yield* proof.read()
        // The blocks that were not sent are only known to exist while the base is kept.
        await checkBase()
      }
    }
    const options = { ...defaultAddOptions, ...query.pin }
    const outputs = await Array.fromAsync(
      versions.upload(which, ReadableStream.from([]), options, { signal, by, difference })
    )
    const shortfall = outputs.at(-1)?.shortfall
    // Until the version has its copies, the parts may have the only ones.
    if (shortfall?.minimum === undefined) await upload?.release(proof.parts)
    return { cid: proof.root, problems: shortfall?.minimum === undefined ? [] : [describeShortfall(shortfall)] }
  })
  server.object(routes.publishVersion, async (call) => {
    const { params, query, sender, signal, by } = call
    const [versions, which] = await allowed(call)
    return await versions.publish(which, params.cid, query, { ...checkRecordTimes(sender), signal, by })
  })
  server.object(routes.rollBack, async (call) => {
    const { query, sender, signal, by } = call
    const [versions, which] = await allowed(call)
    return await versions.rollBack(which, query.to, { ...checkRecordTimes(sender), signal, by })
  })
  server.stream(routes.follows, async function* ({ sender, signal }) {
    yield* await peerFor(peer, sender).follows.list({ signal })
  })
  server.object(routes.follow, async ({ params, query, sender, signal, by }) => {
    await refuseWithTargets(rules, params.path, { signal })
    return await peerFor(peer, sender).follows.add(params.path, query, { signal, by, stated: query.stated })
  })
  server.none(routes.unfollow, ({ params, sender, signal, by }) =>
    peerFor(peer, sender).follows.end(params.path, { signal, by })
  )
}
