// Loads the console when the shell in index.html has been drawn: thirty requests at once would delay that.

document.documentElement.dataset.theme = localStorage.getItem('theme') ?? '';

requestAnimationFrame(() => setTimeout(() => {
  const files = /** @type {HTMLTemplateElement} */ (document.getElementById('files')).content;
  files.querySelector('[rel="stylesheet"]')?.addEventListener('load', () => import('./app.js'));
  document.head.append(files);
}));
