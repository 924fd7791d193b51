// Sorts tables by a click on a column's title. The server sorts a list that has several pages, and
// the page sorts any other table by the content of its cells.

import { here, replaceQuery } from "../core/address.js";
import { h } from "../core/dom.js";
import { redraw } from "../core/live.js";
import { button } from "./controls.js";

/** @typedef {import("../core/dom.js").Child} Child */
/** @typedef {[key: string | number, ...cells: Child[]]} Row */
/**
 * @typedef {object} Order
 * @property {number} column the index of the sorted column, or -1
 * @property {number} sign 1 for upwards, -1 for downwards
 * @property {(column: number, sign: number) => void} change a sign of 0 restores the usual order
 */

const COLLATOR = new Intl.Collator("en", { numeric: true });
/** @type {Map<string, [column: number, sign: number]>} The order of each table, by its titles. */
const orders = new Map();

/**
 * Return the content of a cell that sorts by a number other than the one it shows, such as a size.
 * @param {Long | number | null} value @param {Child} shown
 */
export function sortedAs(value, shown) {
  return h("span", { "data-sort": value ?? "" }, shown);
}

/** Return the order of a table that the page sorts. @param {string[]} titles @returns {Order} */
export function localOrder(titles) {
  const [column, sign] = orders.get(titles.join()) ?? [-1, 0];
  /** @type {Order["change"]} */
  function change(column, sign) {
    orders.set(titles.join(), [sign ? column : -1, sign]);
    redraw();
  }
  return { column, sign, change };
}

/**
 * Return the order of a list that the server sorts, which is part of the URL.
 * @param {string[]} fields the server's name for each column @returns {Order}
 */
export function serverOrder(fields) {
  const { sort = "" } = here().query;
  return {
    column: sort ? fields.indexOf(sort.replace(/^-/, "")) : -1,
    sign: sort.startsWith("-") ? -1 : 1,
    change: (column, sign) =>
      replaceQuery({ sort: sign ? (sign < 0 ? "-" : "") + fields[column] : null, page: null }),
  };
}

/**
 * Return a column's heading. The first click sorts in the direction `first`, the second one
 * reverses it, and the third one restores the usual order.
 * @param {string} title @param {number} column @param {Order} order @param {number} first
 * @param {string | false} [kind] the CSS class
 */
export function sortingHeading(title, column, order, first, kind) {
  const sign = order.column === column ? order.sign : 0;
  const sort = () => order.change(column, sign === 0 ? first : sign === first ? -first : 0);
  const state = { class: kind, "aria-sort": sign !== 0 && (sign > 0 ? "ascending" : "descending") };
  return h("th", state, button(title, sort, { title: `Sort by ${title}` }));
}

/**
 * Sort rows by the content of a column. Cells without a value come last in both directions.
 * @param {Row[]} rows @param {Order} order @param {boolean} isNumeric
 */
export function sortedRows(rows, { column, sign }, isNumeric) {
  if (column < 0) return rows;
  const keyed = rows.map((row) => {
    const text = textOf(row[column + 1]);
    return {
      row,
      text: isNumeric ? (/-?\d[\d,.]*/.exec(text)?.[0] ?? "").replaceAll(",", "") : text,
    };
  });
  keyed.sort((one, other) =>
    one.text && other.text ? sign * compare(one.text, other.text) : +!one.text - +!other.text,
  );
  return keyed.map(({ row }) => row);
}

/** Compare two texts, as numbers if both are. @param {string} one @param {string} other */
export function compare(one, other) {
  // The collator orders integers that are too large to differ as doubles.
  return Number(one) - Number(other) || COLLATOR.compare(one, other);
}

/** @param {Child} cell @returns {string} */
function textOf(cell) {
  if (Array.isArray(cell)) return cell.map(textOf).join("");
  if (cell && typeof cell === "object") {
    return String(cell.props["data-sort"] ?? textOf(cell.children));
  }
  return cell === 0 ? "0" : String(cell || "");
}
