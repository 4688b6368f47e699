/** Compares the paths of a tree. */

/** Whether `path` is `folder`, or is inside it. */
export const isWithin = (path: string, folder: string): boolean =>
  folder === '/' || (path.startsWith(folder) && (path.length === folder.length || path[folder.length] === '/'))

/** Whether two paths are equal, or one is inside the other. */
export const overlap = (one: string, other: string): boolean => isWithin(one, other) || isWithin(other, one)
