/**
 * Tells the pins of a tree of files from other pins. A tree marks its pins with a key in their metadata, but users can
 * give their own pins the same key and value. Only the claims on a CID prove whose mark it is.
 */

/** The fields of a pin that show a mark. */
export interface Labels {
  readonly name: string
  readonly metadata: Readonly<Record<string, string>>
}

/** The metadata key on the roots of a tree of files, and on content that is being uploaded into a tree. */
export const treeMark = 'quorate-tree'

/** In a backup, the metadata key that marks a public tree. */
export const publicTreeMark = 'quorate-tree-public'

/** Whether a pin has the key {@link treeMark} with a value that trees use. It may still be a user's pin. */
export const hasTreeMark = ({ metadata }: Pick<Labels, 'metadata'>): boolean =>
  /^(?:upload|(?:files|outer)(?::[0-9a-f]{24})?)$/.test(metadata[treeMark] ?? '')

/** Whether a pin has the name and the metadata that a tree would give it. Use it where the claims are unknown. */
export const resemblesTreePin = (pin: Labels): boolean =>
  hasTreeMark(pin) &&
  Object.keys(pin.metadata).length === 1 &&
  (pin.metadata[treeMark] === 'upload'
    ? /^upload(?:$| for )/
    : /^files(?: of an owner)?(?:, with removed files)?$/
  ).test(pin.name)

/**
 * Whether a pin's mark comes from a user, and not from a tree.
 *
 * @param claims - the claims on the pin's CID. Those of owners are ignored, because a pin never shows their metadata
 */
export const isMarkedByUser = (
  { metadata }: Pick<Labels, 'metadata'>,
  claims: readonly { readonly holder: string; readonly pin: Labels }[]
): boolean =>
  claims.some(
    ({ holder, pin }) =>
      pin.metadata[treeMark] === metadata[treeMark] &&
      !/^(?:tree|trash|owner)/.test(holder) &&
      !(holder === 'upload' && metadata[treeMark] === 'upload')
  )
