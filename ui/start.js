// Loads the console when the shell in index.html has been drawn: thirty requests at once would delay that.

document.documentElement.dataset.theme = localStorage.getItem('theme') ?? '';

requestAnimationFrame(() => setTimeout(() => {
  document.head.append(/** @type {HTMLTemplateElement} */ (document.getElementById('modules')).content);
  import('./app.js');
}));
