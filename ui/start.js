// Loads the console after the shell in index.html has been painted: thirty requests at once would delay that.

document.documentElement.dataset.theme = localStorage.getItem('theme') ?? '';

requestAnimationFrame(() => setTimeout(() => {
  const files = /** @type {HTMLTemplateElement} */ (document.getElementById('files')).content;
  const sheets = [...files.querySelectorAll('[rel="stylesheet"]')].map((sheet) => new Promise((settle) => {
    sheet.addEventListener('load', settle);
    sheet.addEventListener('error', settle);
  }));
  Promise.all(sheets).then(() => import('./app.js'));
  document.head.append(files);
}));
