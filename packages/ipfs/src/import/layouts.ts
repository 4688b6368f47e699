/**
 * Arranges the leaves of a file into a tree with the same shape as Kubo builds. Only the unfinished nodes, which lie
 * between the root and the current leaf, are kept in memory. Called by `unixfs.ts`.
 *
 * @see https://specs.ipfs.tech/unixfs/#layout
 */

/** In the trickle layout, a node links to this many subtrees of depth 1, then to this many of depth 2, and so on. */
const TREES_PER_DEPTH = 4

export interface TreeParts<Node> {
  readonly maxLinks: number
  /** Whether the file has more chunks. */
  readonly hasMore: () => boolean
  /** Stores the next chunk as a leaf. */
  readonly leaf: () => Promise<Node>
  readonly parent: (children: readonly Node[]) => Promise<Node>
}

/**
 * Builds the balanced layout, and returns the children of the root. All leaves have the same depth. When a tree is
 * full, it becomes the first child of a new root.
 */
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

/**
 * Builds the trickle layout, and returns the children of the root. Each node links to leaves first, and then to
 * subtrees of increasing depth.
 */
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
