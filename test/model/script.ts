/** A sequence of operations as text that a person can read, edit and replay. Each line is a step: `add item=a shard copies=1`. */

/** An option without a value has the value `yes`. */
export type Args = Readonly<Record<string, string | undefined>>

export interface Step {
  readonly name: string
  readonly args: Args
}

/** The first step is `cluster`, with the options of `LAYOUTS` and `SETTINGS`. */
export type Script = readonly Step[]

export function formatStep({ name, args }: Step): string {
  const words = Object.entries(args).map(([key, value]) => (value === 'yes' ? key : `${key}=${value}`))
  return [name, ...words].join(' ')
}

export const formatScript = (script: Script): string => script.map(formatStep).join('; ')

/** Steps end with a semicolon or a new line. */
export function parseScript(text: string): Script {
  return text
    .split(/[;\n]/)
    .filter((line) => line.trim() !== '')
    .map((line) => {
      const [name = '', ...words] = line.trim().split(/\s+/)
      return { name, args: Object.fromEntries(words.map((word) => [...word.split('='), 'yes'].slice(0, 2))) }
    })
}
