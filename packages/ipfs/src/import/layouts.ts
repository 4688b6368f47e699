/**
 * Arranges the leaves of a file in a tree of the same shape as Kubo's. Only the links of the nodes on the current path are in memory. Called by
 * `unixfs.ts`.
 *
 * @see https://specs.ipfs.tech/unixfs/#layout
 */

/** In the trickle layout, a node has this many subtrees of each depth. */
const TREES_PER_DEPTH = 4

export interface TreeParts<Node> {
  readonly maxLinks: number
  /** Whether a chunk is left. */
  readonly hasMore: () => boolean
  /** Stores the next chunk. */
  readonly leaf: () => Promise<Node>
  readonly parent: (children: readonly Node[]) => Promise<Node>
}

/** Each of these returns the children of the root. Here, all leaves have the same depth, and a tree that is full becomes the first child of a new root. */
export async function balanced<Node>({ maxLinks, hasMore, leaf, parent }: TreeParts<Node>): Promise<Node[]> {
  async function fill(children: Node[], depth: number): Promise<Node[]> {
    while (children.length < maxLinks && hasMore())
      children.push(depth === 1 ? await leaf() : await parent(await fill([], depth - 1)))
    return children
  }
  let children = await fill([], 1)
  for (let depth = 2; hasMore(); depth++) children = await fill([await parent(children)], depth)
  return children
}

/** Each node has leaves first, and then subtrees of growing depth. */
export function trickle<Node>({ maxLinks, hasMore, leaf, parent }: TreeParts<Node>): Promise<Node[]> {
  async function fill(maxDepth: number): Promise<Node[]> {
    const children: Node[] = []
    while (children.length < maxLinks && hasMore()) children.push(await leaf())
    for (let depth = 1; depth < maxDepth && hasMore(); depth++)
      for (let count = 0; count < TREES_PER_DEPTH && hasMore(); count++) children.push(await parent(await fill(depth)))
    return children
  }
  return fill(Number.POSITIVE_INFINITY)
}
