/** Opens the search page when Enter is pressed in the search field. The content security policy forbids forms. */

const field = document.querySelector('input')!
field.addEventListener('keydown', ({ key }) => {
  if (key === 'Enter') location.href = `${field.dataset.page}?q=${encodeURIComponent(field.value)}`
})
