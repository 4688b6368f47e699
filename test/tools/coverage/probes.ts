/** Inserts the probes of `hits.ts` into a source file, without changing its line numbers. */

import ts from 'typescript'

export interface Probed {
  readonly text: string
  /** For each line with code that runs, the probe of its first token. Lines count from 1. */
  readonly lines: Record<number, number>
}

const isErased = (node: ts.Node): boolean =>
  ts.isTypeNode(node) ||
  ts.isInterfaceDeclaration(node) ||
  ts.isTypeAliasDeclaration(node) ||
  ts.isModuleDeclaration(node) ||
  ts.isImportDeclaration(node) ||
  ts.isExportDeclaration(node)

const isBranch = (node: ts.Node): boolean =>
  ts.isStatement(node) && (ts.isIfStatement(node.parent) || ts.isIterationStatement(node.parent, false))

/** A probe stands before each run of statements without a jump, and before each expression that a function or `?:` yields. */
export function withProbes(source: string, nextProbe: () => number): Probed {
  const file = ts.createSourceFile('source.ts', source, ts.ScriptTarget.Latest, true)
  const lines: Record<number, number> = {}
  let [text, copied] = ['', 0]
  const insert = (at: number, code: string): void => {
    text += source.slice(copied, at) + code
    copied = at
  }
  const begin = (node: ts.Node, before: string, after: string): number => {
    const probe = nextProbe()
    insert(node.getStart(), `${before}$hits[${probe}]||$hit(${probe})${after}`)
    return probe
  }

  function visit(parent: ts.Node, outer: number): void {
    let current: number | undefined
    parent.forEachChild((node) => {
      if (isErased(node)) return
      const isYielded = ts.isArrowFunction(parent)
        ? node === parent.body
        : ts.isConditionalExpression(parent) && (node === parent.whenTrue || node === parent.whenFalse)
      const wrap = ts.isBlock(node) ? undefined : isYielded ? '(,)' : isBranch(node) ? '{;}' : undefined
      if ('statements' in parent && ts.isStatement(node)) current ??= begin(node, ';', ';')
      const probe = wrap === undefined ? (current ?? outer) : begin(node, wrap[0]!, wrap[1]!)
      if (!ts.isToken(node) || ts.isExpression(node))
        lines[file.getLineAndCharacterOfPosition(node.getStart()).line + 1] ??= probe
      visit(node, probe)
      if (wrap !== undefined) insert(node.end, wrap[2]!)
      if (parent !== file && !ts.isExpressionStatement(node) && !ts.isVariableStatement(node)) current = undefined
    })
  }

  visit(file, -1)
  insert(source.length, `\nimport { $hit, $hits } from ${JSON.stringify(`${import.meta.dirname}/hits.ts`)}\n`)
  return { text, lines }
}
