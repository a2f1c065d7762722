// Redis OM: entities in hashes and in JSON documents, and searches for them.
const assert = require('node:assert/strict');
const { Repository, Schema } = require('redis-om');
const { connectBundledRedis, loseLeader, run } = require('./cluster');

const fields = {
  artist: { type: 'string' },
  title: { type: 'text', sortable: true },
  year: { type: 'number', sortable: true },
  genres: { type: 'string[]' },
  isLive: { type: 'boolean' },
  released: { type: 'date', sortable: true },
  studio: { type: 'point' },
};
const chisinau = { longitude: 28.86, latitude: 47.01 };
const orhei = { longitude: 28.82, latitude: 47.38 };
const london = { longitude: -0.18, latitude: 51.53 };
const album = (artist, title, year, genres, isLive, studio) =>
  ({ artist, title, year, genres, isLive, studio, released: new Date(Date.UTC(year, 5, 1)) });
const albums = {
  a: album('Zdob și Zdub', 'Dancing Drums', 2001, ['rock', 'folk'], false, chisinau),
  b: album('O-Zone', 'Dances of the Night', 2003, ['pop'], false, orhei),
  c: album('The Mushrooms', 'Beautiful Butterflies', 1999, ['rock', 'hip hop'], true, london),
  d: album('The Mushrooms', 'Night Drums', 2010, ['folk'], true, london),
};

async function verify(repository) {
  const search = () => repository.search();
  const expect = async (query, years) =>
    assert.deepEqual((await query.sortAscending('year').return.all()).map(found => found.year), years);

  await expect(search(), [1999, 2001, 2003, 2010]);
  await expect(search().where('artist').equals('O-Zone'), [2003]);
  await expect(search().where('artist').equals('Zdob și Zdub'), [2001]);
  await expect(search().where('artist').does.not.equal('The Mushrooms'), [2001, 2003]);
  await expect(search().where('year').between(2001, 2003), [2001, 2003]);
  await expect(search().where('year').gt(2001).and('isLive').true(), [2010]);
  await expect(search().where('year').lt(2000).or('genres').contains('pop'), [1999, 2003]);
  await expect(search().where('year').not.equals(2001).and('isLive').false(), [2003]);
  await expect(search().where('genres').containsOneOf('hip hop', 'pop'), [1999, 2003]);
  await expect(search().where('released').onOrAfter('2003-06-01T00:00:00Z'), [2003, 2010]);
  await expect(search().where('title').matches('dance'), [2001, 2003]);
  await expect(search().where('title').matches('butter*'), [1999]);
  await expect(search().where('title').matches('drams', { fuzzyMatching: true, levenshteinDistance: 1 }), [2001, 2010]);
  await expect(search().where('title').matchesExactly('night drums'), [2010]);
  await expect(search().where('title').does.not.match('night'), [1999, 2001]);
  await expect(search().where('studio').inRadius(circle => circle.origin(chisinau).radius(50).kilometers), [2001, 2003]);
  await expect(search().where('studio').inRadius(circle => circle.origin(chisinau).radius(10).miles), [2001]);
  await expect(repository.searchRaw('@year:[2002 +inf] @genres:{folk}'), [2010]);

  assert.equal(await search().where('genres').contains('rock').return.count(), 2);
  assert.deepEqual(await search().sortDescending('released').return.pageOfIds(1, 2), ['b', 'a']);
  assert.deepEqual(await search().sortAscending('title').return.allIds({ pageSize: 3 }), ['c', 'b', 'a', 'd']);
  assert.deepEqual(Object.entries(await search().return.max('year')).sort(), Object.entries(albums.d).sort());
}

run(async () => {
  const redis = await connectBundledRedis('redis-om');
  const repositories = ['HASH', 'JSON'].map(
    dataStructure => new Repository(new Schema(`album-${dataStructure}`, fields, { dataStructure }), redis));
  for (const repository of repositories) {
    await repository.dropIndex(); // The library expects one particular error for an index that does not exist.
    await repository.createIndex();
    for (const [id, entity] of Object.entries(albums)) await repository.save(id, entity);
    await verify(repository);
  }

  await loseLeader();

  for (const repository of repositories) {
    await repository.createIndex();
    await verify(repository);

    await repository.save('b', { ...albums.b, genres: ['folk'] });
    await repository.remove('a');
    const findFolk = () => repository.search().where('genres').contains('folk').sortAscending('year').return.allIds();
    assert.deepEqual(await findFolk(), ['b', 'd']);

    // A new index finds the entities that exist.
    await repository.dropIndex();
    await repository.createIndex();
    assert.deepEqual(await findFolk(), ['b', 'd']);
  }
});
