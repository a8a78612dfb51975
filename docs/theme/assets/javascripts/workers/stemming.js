// The theme's search worker matches each query word as a prefix, without stemming. This wrapper removes the
// words' endings first, so that «конфликты» finds «конфликтов». The query string names the theme's worker.
const QUERY_MESSAGE = 2;

function withoutEnding(word) {
  const stemmer = /[а-яё]/.test(word) ? lunr.ru?.stemmer : lunr.stemmer;
  const stem = stemmer ? stemmer(new lunr.Token(word)).toString() : word;
  // A stem is not always a prefix of its word: "policy" becomes "polici".
  let length = 0;
  while (length < stem.length && stem[length] === word[length].replace("ё", "е")) length++;
  return word.slice(0, Math.max(length, 3));
}

addEventListener("message", ({ data: message }) => {
  if (message.type === QUERY_MESSAGE) {
    message.data = message.data.toLowerCase().replace(/\p{L}{4,}/gu, withoutEnding);
  }
});
importScripts(location.search.slice(1));
