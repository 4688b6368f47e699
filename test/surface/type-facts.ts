/**
 * Describes the exports of packages with the TypeScript compiler, as one fact for each member, parameter and result.
 * Called by `facts.ts`.
 *
 *     openRaft(2).id: string       a field of the second parameter
 *     openRaft().propose           a method of the result
 *
 * The names of types do not appear, so they may change. A promise or a list is described by its content.
 */

import ts from 'typescript'

/** The alternatives of a type, by the path that leads to it. */
export type Facts = Map<string, Set<string>>

/** Whether to describe an export or a member, and what lies below it. `name` is the last part of `path`. */
export type IsWanted = (entry: string, path: string, name: string) => boolean

const isOwn = (symbol: ts.Symbol | undefined): boolean =>
  symbol?.declarations?.some((node) => !node.getSourceFile().fileName.includes('/node_modules/')) ?? true

const CONTAINER = /^(?:Promise|\w*Array|\w*Set|\w*Iterable|\w*Iterator|\w*Generator)$/

/** @param entries - the source file of each entry, such as `@quorate/client/api` */
export function exportFacts(
  tsconfig: string,
  entries: ReadonlyMap<string, string>,
  isWanted: IsWanted
): Map<string, Facts> {
  const { config } = ts.readConfigFile(tsconfig, ts.sys.readFile)
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, ts.sys.resolvePath(`${tsconfig}/..`))
  const host = ts.createCompilerHost(options)
  const program = ts.createProgram(
    [...entries.values()],
    { ...options, types: [], composite: false, noEmit: true },
    {
      ...host,
      jsDocParsingMode: ts.JSDocParsingMode.ParseNone,
      // The types of dependencies are not described, and would take most of the time.
      getSourceFile: (file, ...rest) =>
        /node_modules\/(?!.*\/lib\.[\w.]+$)/.test(file) ? undefined : host.getSourceFile(file, ...rest)
    }
  )
  const checker = program.getTypeChecker()
  const result = new Map<string, Facts>()
  for (const [entry, file] of entries) {
    const facts: Facts = new Map()
    const module = checker.getSymbolAtLocation(program.getSourceFile(file)!)!
    const describer = new Describer(checker, facts, (path, name) => isWanted(entry, path, name))
    for (const exported of checker.getExportsOfModule(module).sort((a, b) => a.name.localeCompare(b.name, 'en'))) {
      if (!isWanted(entry, exported.name, exported.name)) continue
      const symbol = (exported.flags & ts.SymbolFlags.Alias) === 0 ? exported : checker.getAliasedSymbol(exported)
      const isType = (symbol.flags & ts.SymbolFlags.Type) !== 0
      const type = isType ? checker.getDeclaredTypeOfSymbol(symbol) : checker.getTypeOfSymbol(symbol)
      // The manual documents the content of tables such as `routes` as a part of the REST API.
      if (isType || type.getCallSignatures().length > 0) describer.describe(exported.name, type)
      else facts.set(exported.name, new Set())
    }
    result.set(entry, facts)
  }
  return result
}

class Describer {
  readonly #checker: ts.TypeChecker
  readonly #facts: Facts
  readonly #isWanted: (path: string, name: string) => boolean
  /** The types that are being described, so that a recursive type ends. */
  readonly #open = new Set<ts.Type>()

  constructor(checker: ts.TypeChecker, facts: Facts, isWanted: (path: string, name: string) => boolean) {
    this.#checker = checker
    this.#facts = facts
    this.#isWanted = isWanted
  }

  describe(path: string, type: ts.Type): void {
    const alternatives = this.#facts.getOrInsert(path, new Set())
    if (this.#open.has(type)) return
    this.#open.add(type)
    const { flags, symbol } = type
    if (type.isUnion()) for (const part of type.types) this.describe(path, part)
    else if (type.isStringLiteral()) alternatives.add(type.value.includes(' ') ? 'string' : `"${type.value}"`)
    else if ((flags & ts.TypeFlags.StringLike) !== 0) alternatives.add('string')
    else if ((flags & ts.TypeFlags.NumberLike) !== 0) alternatives.add('number')
    else if ((flags & ts.TypeFlags.BooleanLike) !== 0) alternatives.add('boolean')
    else if (isOwn(symbol)) this.#describeMembers(path, type)
    else if (symbol.name === 'Uint8Array') alternatives.add(symbol.name)
    else if (CONTAINER.test(symbol.name))
      this.describe(path, this.#checker.getTypeArguments(type as ts.TypeReference)[0]!)
    else if (symbol.name === '__type') this.#describeMembers(path, type)
    this.#open.delete(type)
  }

  #describeMembers(path: string, type: ts.Type): void {
    // An instance that is passed as an argument is described where it is made.
    if (type.isClass() && /\(\d+\)$/.test(path)) return
    for (const member of type.getProperties()) {
      const below = `${path}.${member.name}`
      if (isOwn(member) && this.#isWanted(below, member.name))
        this.describe(below, this.#checker.getTypeOfSymbol(member))
    }
    for (const signature of type.getCallSignatures()) {
      for (const [at, parameter] of signature.parameters.entries())
        this.describe(`${path}(${at + 1})`, this.#checker.getTypeOfSymbol(parameter))
      this.describe(`${path}()`, signature.getReturnType())
    }
  }
}
