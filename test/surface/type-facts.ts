/**
 * Describes the exports of packages with the TypeScript compiler, as one fact for each member, parameter and result. Called by `facts.ts`.
 *
 *     Raft.propose(_): Promise<Applied>     the result; one argument is required
 *     Raft.propose(2)?: ProposeOptions      the second parameter, which may be undefined
 *     Role: "follower" | "leader"           each alternative is checked by itself, so more can be added
 *
 * A type that is exported appears by its name. Other types of this repository are spelled out, so they can be renamed.
 */

import ts from 'typescript'

/** The alternatives of a type, by the path that leads to it. */
export type Facts = Map<string, Set<string>>

export interface ExportReader {
  /**
   * Returns the facts of each entry.
   *
   * @param names the exports to describe, as `<entry> <name>`. If two of them are the same type, it appears by the later name. Default: all.
   */
  read(names?: readonly string[]): Map<string, Facts>
}

/** @param entries the source file of each entry, such as `@quorate/client/api` */
export function openExports(tsconfig: string, entries: ReadonlyMap<string, string>): ExportReader {
  const { config } = ts.readConfigFile(tsconfig, ts.sys.readFile)
  const { options } = ts.convertCompilerOptionsFromJson(config.compilerOptions, ts.sys.resolvePath(`${tsconfig}/..`))
  const program = ts.createProgram([...entries.values()], { ...options, composite: false, noEmit: true })
  const checker = program.getTypeChecker()
  const symbols = new Map<string, ts.Symbol>()
  for (const [entry, file] of entries) {
    const source = program.getSourceFile(file)
    const module = source && checker.getSymbolAtLocation(source)
    for (const symbol of module === undefined ? [] : checker.getExportsOfModule(module)) {
      const isAlias = (symbol.flags & ts.SymbolFlags.Alias) !== 0
      symbols.set(`${entry} ${symbol.name}`, isAlias ? checker.getAliasedSymbol(symbol) : symbol)
    }
  }
  return {
    read(names = [...symbols.keys()].sort()) {
      const chosen = names.flatMap((key) => {
        const [entry = '', name = ''] = key.split(' ')
        const symbol = symbols.get(key)
        return symbol === undefined ? [] : [{ entry, name, symbol }]
      })
      const describer = new Describer(checker, chosen)
      const result = new Map<string, Facts>()
      for (const { entry, name, symbol } of chosen) {
        const facts = result.get(entry) ?? new Map()
        result.set(entry, facts)
        describer.describeExport(facts, name, symbol, entry)
      }
      return result
    }
  }
}

const isOwn = (symbol: ts.Symbol | undefined): boolean =>
  symbol?.declarations?.some((node) => !node.getSourceFile().fileName.includes('/node_modules/')) ?? true

class Describer {
  readonly #checker: ts.TypeChecker
  readonly #names = new Map<ts.Symbol, string>()
  readonly #exported = new Set<string>()
  /** The first entry that exports each symbol. Later entries only refer to it. */
  readonly #homes = new Map<ts.Symbol, string>()
  /** The types that are being spelled out, so that a recursive type ends. */
  readonly #open = new Set<ts.Type>()
  #facts: Facts = new Map()

  constructor(checker: ts.TypeChecker, exports: readonly { entry: string; name: string; symbol: ts.Symbol }[]) {
    this.#checker = checker
    for (const { entry, name, symbol } of exports) {
      this.#exported.add(name)
      if (!this.#homes.has(symbol)) this.#homes.set(symbol, entry)
      if ((symbol.flags & ts.SymbolFlags.Type) !== 0) this.#names.set(symbol, name)
    }
  }

  describeExport(facts: Facts, name: string, symbol: ts.Symbol, entry: string): void {
    this.#facts = facts
    const home = this.#homes.get(symbol)
    if (home !== entry) {
      this.#add(name, `as in ${home}`)
      return
    }
    if ((symbol.flags & ts.SymbolFlags.Type) !== 0) {
      this.#fact(name, this.#checker.getDeclaredTypeOfSymbol(symbol), true)
    }
    if ((symbol.flags & ts.SymbolFlags.Value) !== 0) {
      const type = this.#checker.getBaseTypeOfLiteralType(this.#checker.getTypeOfSymbol(symbol))
      this.#fact((symbol.flags & ts.SymbolFlags.Type) === 0 ? name : `typeof ${name}`, type)
    }
  }

  #add(path: string, text: string): void {
    this.#facts.set(path, (this.#facts.get(path) ?? new Set()).add(text))
  }

  #fact(path: string, type: ts.Type, isDefinition = false, isOptional = false): void {
    const all = this.#alternatives(type, path, isDefinition)
    const texts = all.length > 1 ? all.filter((text) => text !== 'undefined') : all
    const mark = isOptional || texts.length < all.length ? '?' : ''
    for (const text of texts) {
      // The facts below the path already say that it is an object or a function.
      if (text !== '{…}' || mark !== '' || texts.length > 1 || !/[.(]/.test(path)) this.#add(path + mark, text)
    }
    if (!isDefinition) for (const base of this.#bases(type.getNonNullableType())) this.#add(path + mark, base)
  }

  /** The exported types that a type extends. It counts as each of them, so that options can be replaced by more options. */
  #bases(type: ts.Type): string[] {
    const parts = type.isIntersection() ? type.types : type.isClassOrInterface() ? (type.getBaseTypes() ?? []) : []
    return parts.flatMap((part) => {
      const name = this.#names.get(part.symbol)
      return [...(name === undefined ? [] : [name]), ...this.#bases(part)]
    })
  }

  #alternatives(type: ts.Type, path: string, isDefinition = false): string[] {
    const name = isDefinition ? undefined : this.#nameOf(type, path)
    if (name !== undefined) return [name]
    if (!type.isUnion()) return [this.#spell(type, path)]
    // The compiler dissolves a named union that is part of another one, such as `Role | undefined`.
    let rest = type.types
    const texts: string[] = []
    for (const [symbol, known] of isDefinition ? [] : this.#names) {
      const named = this.#checker.getDeclaredTypeOfSymbol(symbol)
      const origin = (type as { origin?: ts.UnionType }).origin?.types
      if (!named.isUnion() || origin?.includes(named) !== true) continue
      texts.push(known)
      rest = rest.filter((part) => !named.types.includes(part))
    }
    const objects = rest.filter((part) => (part.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection)) !== 0)
    for (const part of rest) {
      const tag = objects.length > 1 && objects.includes(part) ? this.#tagOf(part) : ''
      texts.push(this.#nameOf(part, path) ?? this.#spell(part, path + tag))
    }
    const both = texts.includes('true') && texts.includes('false')
    return [...new Set(texts.map((text) => (both && /^(true|false)$/.test(text) ? 'boolean' : text)))].sort()
  }

  /** Tells an object from the others in its union, by its first member with a literal type. */
  #tagOf(type: ts.Type): string {
    for (const member of type.getProperties()) {
      const own = this.#checker.getTypeOfSymbol(member)
      if (own.isLiteral() || (own.flags & ts.TypeFlags.BooleanLiteral) !== 0)
        return `[${member.name}=${this.#checker.typeToString(own)}]`
    }
    return ''
  }

  /** The name of a type that is exported, or that belongs to another package. */
  #nameOf(type: ts.Type, path: string): string | undefined {
    const inner = (types: readonly ts.Type[]): string =>
      types.map((part, i) => this.#argument(part, `${path}<${i + 1}>`)).join(', ')
    const named = (symbol: ts.Symbol, types: readonly ts.Type[]): string =>
      `${this.#names.get(symbol) ?? symbol.name}${types.length > 0 ? `<${inner(types)}>` : ''}`
    const { aliasSymbol } = type
    if (aliasSymbol !== undefined && this.#names.has(aliasSymbol))
      return named(aliasSymbol, type.aliasTypeArguments ?? [])
    if ((type.flags & ts.TypeFlags.Object) === 0) return undefined
    const { objectFlags } = type as ts.ObjectType
    const symbol = type.getSymbol()
    const isReference = (objectFlags & ts.ObjectFlags.Reference) !== 0
    const types = isReference ? this.#checker.getTypeArguments(type as ts.TypeReference) : []
    if (this.#checker.isTupleType(type)) {
      if (!types.every((part) => part.isLiteral())) return `[${inner(types)}]`
      // A list of names may grow.
      for (const part of types) this.#fact(`${path}[]`, part)
      return '[…]'
    }
    if (symbol === undefined || (!isReference && (objectFlags & ts.ObjectFlags.ClassOrInterface) === 0))
      return undefined
    // An export of `deprecated.ts` extends the type of the same name, so both appear by that name.
    if (isOwn(symbol) && !this.#names.has(symbol) && !this.#exported.has(symbol.name)) return undefined
    const count = isReference ? ((type as ts.TypeReference).target.typeParameters?.length ?? 0) : 0
    // Further arguments of these are defaults, which differ between versions of TypeScript.
    const shown = /Iter|Generator/.test(symbol.name) ? 1 : symbol.name === 'Uint8Array' ? 0 : count
    return named(symbol, types.slice(0, shown))
  }

  /** A type argument. A union gets a fact of its own, so that it may grow. */
  #argument(type: ts.Type, path: string): string {
    const [only = '', ...more] = this.#alternatives(type, path)
    if (more.length === 0) return only
    this.#fact(path, type)
    return '…'
  }

  #spell(type: ts.Type, path: string): string {
    const checker = this.#checker
    // Sentences, such as the meaning of an error, may be reworded.
    if (type.isStringLiteral() && type.value.includes(' ')) return 'string'
    if ((type.flags & ts.TypeFlags.TypeParameter) !== 0) return 'T'
    const isObject = (part: ts.Type): boolean => (part.flags & ts.TypeFlags.Object) !== 0
    if (!(type.isIntersection() ? type.types.every(isObject) : isObject(type)))
      return checker.typeToString(type).replaceAll(' | ', '|')
    if (this.#open.has(type)) return '{…}'
    this.#open.add(type)
    for (const member of type.getProperties()) {
      const flags = member.valueDeclaration === undefined ? 0 : ts.getCombinedModifierFlags(member.valueDeclaration)
      const isHidden = (flags & ts.ModifierFlags.NonPublicAccessibilityModifier) !== 0 || member.name.startsWith('#')
      if (isHidden || member.name === 'prototype' || !isOwn(member)) continue
      const name = member.name.replace(/^__@(\w+)@\d+$/, '[$1]')
      this.#fact(`${path}.${name}`, checker.getTypeOfSymbol(member))
    }
    for (const index of checker.getIndexInfosOfType(type)) this.#fact(`${path}[key]`, index.type)
    for (const signature of type.getCallSignatures()) this.#signature(signature, path)
    for (const signature of type.getConstructSignatures()) this.#signature(signature, `${path}.new`)
    this.#open.delete(type)
    return '{…}'
  }

  #signature(signature: ts.Signature, path: string): void {
    const required: string[] = []
    for (const [i, parameter] of signature.parameters.entries()) {
      const node = parameter.valueDeclaration
      const isOptional = node !== undefined && ts.isParameter(node) && this.#checker.isOptionalParameter(node)
      if (!isOptional) required.push('_')
      this.#fact(`${path}(${i + 1})`, this.#checker.getTypeOfSymbol(parameter), false, isOptional)
    }
    this.#fact(`${path}(${required.join(', ')})`, signature.getReturnType())
  }
}
