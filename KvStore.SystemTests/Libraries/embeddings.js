// Embeddings without a model: a text's vector says how often it has each of a few words.
const words = ['tea', 'coffee', 'milk', 'wine'];
const embed = text => words.map(word => text.split(' ').filter(each => each === word).length);

exports.dimensions = words.length;
exports.embeddings = {
  embedQuery: async text => embed(text),
  embedDocuments: async texts => texts.map(embed),
};
