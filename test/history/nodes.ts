/** Plain files and folders for the reference. They are never changed, so versions can share them. */

/** `id` follows a file through moves, appends and restores. Only the content decides whether two files are equal. */
export interface File {
  readonly content: string
  readonly id: number
}
export type Folder = ReadonlyMap<string, Node>
export type Node = File | Folder

export const isFolder = (node: Node | undefined): node is Folder => node instanceof Map

let lastId = 0
/** Returns an equal node whose files have new IDs. */
export const copyOf = (node: Node): Node =>
  isFolder(node) ? new Map(Array.from(node, ([name, child]) => [name, copyOf(child)])) : { ...node, id: ++lastId }

export const namesOf = (path: string): string[] => path.split('/').filter(Boolean)
export const join = (folder: string, name: string): string => `${folder === '/' ? '' : folder}/${name}`
export const isWithin = (path: string, folder: string): boolean => folder === '/' || `${path}/`.startsWith(`${folder}/`)
/** The path that `path` has inside `folder`. */
export const relative = (folder: string, path: string): string => path.slice(folder === '/' ? 0 : folder.length) || '/'

/** Two nodes are equal if they have the same text. */
export function textOf(node: Node | undefined): string {
  if (!isFolder(node)) return node === undefined ? 'nothing' : `"${node.content}"`
  return `{${Array.from(node, ([name, child]) => `${name}: ${textOf(child)}`)
    .sort()
    .join(', ')}}`
}
export const isSame = (a: Node | undefined, b: Node | undefined): boolean => textOf(a) === textOf(b)

export const at = (top: Node | undefined, path: string): Node | undefined =>
  namesOf(path).reduce((node, name) => (isFolder(node) ? node.get(name) : undefined), top)

/** Returns a copy with `node` at a path, or without the path. It creates missing parents. */
export function withNode(top: Node | undefined, path: string, node: Node | undefined): Node | undefined {
  const [name, ...rest] = namesOf(path)
  if (name === undefined) return node
  const copy = new Map(isFolder(top) ? top : [])
  const child = withNode(copy.get(name), rest.join('/'), node)
  if (child === undefined) copy.delete(name)
  else copy.set(name, child)
  return copy
}

/** Returns the node itself and everything below it. */
export const nodesOf = (node: Node, path: string): [string, Node][] => [
  [path, node],
  ...(isFolder(node) ? [...node].flatMap(([name, child]) => nodesOf(child, join(path, name))) : [])
]

export const filesOf = (node: Node | undefined, path: string): [string, File][] =>
  (node === undefined ? [] : nodesOf(node, path)).filter((entry): entry is [string, File] => !isFolder(entry[1]))

/** Returns a copy without the files and folders that `isGone` selects, or undefined if it selects the node itself. */
export function without(node: Node, path: string, isGone: (path: string, node: Node) => boolean): Node | undefined {
  if (isGone(path, node)) return undefined
  if (!isFolder(node)) return node
  const children = [...node].map(([name, child]) => [name, without(child, join(path, name), isGone)] as const)
  return new Map(children.filter((entry): entry is [string, Node] => entry[1] !== undefined))
}

/** Whether a tree lacks a file, or has no folder in the place of a folder. */
export const lacks = (tree: Node, path: string, node: Node): boolean =>
  isFolder(node) ? !isFolder(at(tree, path)) : !isSame(at(tree, path), node)
