/** Asks the npm registry whether the Node.js that a release bundles has a newer version in the same major line. Called by `release.ts`. */
export interface NodeCheck {
  /** Whether the registry has answered for every package. */
  readonly isComplete: boolean
  readonly warnings: readonly string[]
}
/**
 * @param names - the packages that contain the program. The package `node` only depends on them, and gets new versions later
 * @param signal - ends the wait for the registry
 */
export declare function checkNode(bundled: string, names: readonly string[], signal: AbortSignal): Promise<NodeCheck>
//# sourceMappingURL=newer-node.d.ts.map
