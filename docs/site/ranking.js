// Ranks the results of Sphinx's search. By itself, Sphinx puts the API's names first, and lists all
// pages that have the words in any heading alphabetically.

const GUIDE = /^docs\/(getting-started|learning|testing|client|operating)\//;
const FOR_USERS = /^(README$|docs\/(reference|answers)\/)/;

const stemsOf = (text) =>
  splitQuery(text.toLowerCase())
    .filter((word) => !stopwords.has(word))
    .map((word) => new Stemmer().stemWord(word));

// Returns the heading of a page that has all words of the query and the fewest others.
function bestHeading(page, query) {
  const { alltitles, docnames } = Search._index;
  const wanted = stemsOf(query);
  let best = null;
  for (const [text, places] of Object.entries(alltitles)) {
    const place = places.find(([file]) => docnames[file] === page);
    const stems = place ? stemsOf(text) : [];
    if (!stems.length || !wanted.every((stem) => stems.includes(stem))) continue;
    const share = wanted.length / stems.length;
    if (!best || share > best.share) best = { text, anchor: place[1], share };
  }
  return best;
}

var Scorer = {
  // These are Sphinx's weights.
  objNameMatch: 11,
  objPartialMatch: 6,
  objPrio: { 0: 15, 1: 5, 2: -5 },
  objPrioDefault: 0,
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,

  score(result) {
    const [page, title, , , score, , kind] = result;
    const query = new URLSearchParams(location.search).get("q").trim();
    if (kind === "object" || kind === "index") {
      // Only somebody who wants a name types it exactly, with its capitals, dots or underscores.
      const isNamed = /[A-Z._]/.test(query) && `.${title}`.endsWith(`.${query}`);
      return isNamed ? 100 : Math.min(score, 12);
    }
    const bonus = GUIDE.test(page) ? 10 : FOR_USERS.test(page) ? 3 : 0;
    const heading = kind === "text" ? bestHeading(page, query) : null;
    if (!heading) return (kind === "text" ? Math.min(score, 7) : score) + bonus;
    if (heading.anchor) result.splice(1, 2, `${title} > ${heading.text}`, `#${heading.anchor}`);
    return 15 + 5 * heading.share + (heading.anchor ? 0 : 3) + bonus;
  },
};
