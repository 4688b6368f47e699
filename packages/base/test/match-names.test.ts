import assert from 'node:assert/strict'
import { it } from 'node:test'
import { nameMatcher } from '../src/match-names.ts'

it('ignores case and normal forms', () => {
  const pairs = { résumé: 'My RÉSUMÉ.pdf', strasse: 'Straße', ẞ: 'ß', οδος: 'ΟΔΟΣΑ', file: 'ﬁle', 한: '한글' }
  for (const [text, name] of Object.entries(pairs))
    for (const form of ['NFC', 'NFD']) {
      assert.ok(nameMatcher(text.normalize(form))(name), text)
      assert.ok(nameMatcher(text)(name.normalize(form)), text)
    }
  assert.ok(!nameMatcher('a.c')('abc'))
})

it('treats stars as a regular expression would, for all short texts and names', () => {
  const wordsOf = (letters: string[], length: number): string[] =>
    length === 0 ? [''] : ['', ...wordsOf(letters, length - 1).flatMap((word) => letters.map((one) => word + one))]
  for (const text of wordsOf(['a', 'b', '*'], 4)) {
    const [matches, expected] = [nameMatcher(text), new RegExp(`^${text.replaceAll('*', '.*')}$`)]
    for (const name of wordsOf(['a', 'b'], 4))
      assert.equal(matches(name), name.includes(text) || expected.test(name), `${text} ${name}`)
  }
  assert.ok(!nameMatcher(`${'*a'.repeat(120)}*b*`)('a'.repeat(4000)))
})
