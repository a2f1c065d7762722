using System.Buffers.Binary;
using KvStore.Storage;

namespace KvStore.Tests.Storage;

/// <summary>Checks the counted B+tree against a sorted dictionary, and checks that its shape stays compact.</summary>
public sealed class RowTreeTests
{
    [Theory]
    [InlineData(1, 30, 10)]
    [InlineData(2, 3_000, 10)]
    [InlineData(3, 3_000, 300)]
    [InlineData(4, 600, 3 * RowLeaf.MaxBytes)]
    public void Random_writes_loads_and_evictions_agree_with_a_naive_model(int seed, int keyCount, int maxValueBytes)
    {
        var random = new Random(seed);
        var model = new TreeModel(random, keyCount, maxValueBytes);
        for (var step = 0; step < 1_200; step++)
        {
            switch (random.Next(10))
            {
                case < 3:
                    model.Write();
                    break;
                case 3:
                    model.Apply();
                    break;
                case 4:
                    model.Evict();
                    break;
                case 5:
                    model.Fill(model.PickRange());
                    break;
                case 6:
                    model.AssertLeaves();
                    break;
                default:
                    model.AssertWalk();
                    break;
            }
        }
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public void A_row_keeps_its_expiry_after_half_a_gibibyte_of_other_writes_to_its_leaf()
    {
        var large = new Row(CreateKey(0), new byte[512 << 20]);
        var expiring = new Row(CreateKey(1), new byte[40], ExpiresAtMs: 5);

        var tree = RowTree.CreateEmpty(version: 0).Write([large, expiring], version: 1);

        var row = GetLeaves(tree).SelectMany(GetRows).Last();
        Assert.Equal((1, 40, 5L), (ParseKey(row), row.Value.Length, row.ExpiresAtMs));
    }

    [Fact]
    public void A_tree_is_not_affected_by_later_writes_or_evictions()
    {
        var original = CreateTree(1_000);

        original.Write([.. Enumerable.Range(0, 500).Select(i => Row.Deletion(CreateKey(2 * i)))], version: 2);
        EvictAll(original);

        Assert.Equal(Enumerable.Range(0, 1_000), GetLeaves(original).SelectMany(GetRows).Select(ParseKey));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_queue_stays_small_however_many_rows_have_passed_through_it(bool isDescending)
    {
        const int Length = 2_000;
        const int Total = 100_000;
        var tree = RowTree.CreateEmpty(version: 0);
        for (var first = 0; first < Total; first += 10)
        {
            var pushed = Enumerable.Range(first, 10).Select(i => new Row(GetKey(i), new byte[40]));
            var popped = Enumerable.Range(first - Length, 10).Where(i => i >= 0).Select(i => Row.Deletion(GetKey(i)));
            tree = tree.Write([.. pushed, .. popped], version: first);
        }

        var fresh = CreateTree(Length);
        Assert.Equal(Length, tree.Count);
        Assert.InRange(GetHeight(tree), 1, GetHeight(fresh) + 2);
        Assert.InRange(tree.Bytes, 1, fresh.Bytes * 3 / 2);

        byte[] GetKey(int number) => CreateKey(isDescending ? Total - number : number);
    }

    [Fact]
    public void Deleting_most_rows_frees_their_leaves()
    {
        var tree = CreateTree(20_000);
        var deleted = Enumerable.Range(1, 19_999).ToArray();
        new Random(1).Shuffle(deleted);

        foreach (var numbers in deleted.Chunk(20))
        {
            tree = tree.Write([.. numbers.Select(number => Row.Deletion(CreateKey(number)))], version: 2);
        }

        Assert.Equal(1, tree.Count);
        Assert.InRange(GetLeaves(tree).Count(), 1, 4);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_rank_in_an_evicted_tree_needs_only_the_leaf_that_holds_it(bool isReverse)
    {
        var tree = EvictAll(CreateTree(20_000));
        var walk = new RankWalk(KeyRange.All, isReverse, limit: 12_345);

        Assert.False(walk.TryRun(tree));
        var leaf = tree.FindLeaf(walk.Rest, isReverse, out var end);
        var numbers = Enumerable.Range(BinaryPrimitives.ReadInt32BigEndian(leaf.Start), (int)leaf.Count);
        tree = tree.Fill(new KeyRange(leaf.Start, end), [.. numbers.Select(CreateRow)]);

        Assert.True(walk.TryRun(tree));
        Assert.Equal(12_345, walk.Skipped);
        Assert.Equal(20_000, tree.Count);
    }

    [Fact]
    public void A_leaf_is_not_evicted_before_its_writes_are_on_disk()
    {
        var tree = CreateTree(1_000).Write([CreateRow(500)], version: 2);

        var kept = Assert.Single(GetLeaves(EvictAll(tree)), leaf => leaf.Leaf!.IsComplete);

        Assert.Contains(500, GetRows(kept).Select(ParseKey));
    }

    private static byte[] CreateKey(int number)
    {
        var key = new byte[sizeof(int)];
        BinaryPrimitives.WriteInt32BigEndian(key, number);
        return key;
    }

    private static int ParseKey(Row row) => BinaryPrimitives.ReadInt32BigEndian(row.Key.Span);

    private static Row CreateRow(int number) => new(CreateKey(number), new byte[40]);

    private static RowTree CreateTree(int count) =>
        RowTree.CreateEmpty(version: 0).Write([.. Enumerable.Range(0, count).Select(CreateRow)], version: 1);

    private static RowTree EvictAll(RowTree tree) => new EvictEdit([], long.MaxValue, diskVersion: 1).Run(tree);

    private static int GetHeight(RowTree tree) => tree.Leaf is null ? 1 + tree.Children.ToArray().Max(GetHeight) : 1;

    private static IEnumerable<RowTree> GetLeaves(RowTree tree) =>
        tree.Leaf is null ? tree.Children.ToArray().SelectMany(GetLeaves) : [tree];

    private static IEnumerable<Row> GetRows(RowTree tree) =>
        Enumerable.Range(0, tree.Leaf!.Count).Select(position => tree.Leaf[position]);

    /// <summary>A tree over a disk, and the rows that the two must add up to. Keys are numbered in key order.</summary>
    private sealed class TreeModel
    {
        private readonly Random _random;
        private readonly int _maxValueBytes;
        private readonly byte[][] _keys;
        private readonly Row?[] _expected;
        private readonly Row?[] _disk;
        private RowTree _tree = RowTree.NotLoaded;
        private long _version;
        private long _diskVersion;

        public TreeModel(Random random, int keyCount, int maxValueBytes)
        {
            _random = random;
            _maxValueBytes = maxValueBytes;

            // The keys include the empty one, and pairs of a key and its immediate successor.
            _keys = [[], .. Enumerable.Range(0, keyCount / 2)
                .Select(CreateKey)
                .SelectMany(key => new[] { key, KeyRange.Successor(key) })];
            _expected = Array.ConvertAll(_keys, key => random.Next(2) == 0 ? CreateRandomRow(key) : (Row?)null);
            _disk = [.. _expected];
        }

        public KeyRange PickRange()
        {
            var first = _random.Next(3) == 0 ? 0 : _random.Next(_keys.Length);
            var end = first + 1 + _random.Next(_random.Next(2) == 0 ? 5 : _keys.Length);
            return new KeyRange(_keys[first], end < _keys.Length ? _keys[end] : null);
        }

        public void Write()
        {
            var isRun = _random.Next(3) == 0;
            var deletePercent = _random.GetItems([0, 30, 100], 1)[0];
            var start = _random.Next(_keys.Length);
            var writes = new List<Row>();
            for (var i = _random.Next(isRun ? 200 : 10); i >= 0; i--)
            {
                var number = isRun ? (start + i) % _keys.Length : _random.Next(_keys.Length);
                _expected[number] = _random.Next(100) < deletePercent ? null : CreateRandomRow(_keys[number]);
                writes.Add(_expected[number] ?? Row.Deletion(_keys[number]));
            }

            _version++;
            _tree = _tree.Write(writes, _version);
        }

        public void Apply()
        {
            _expected.CopyTo(_disk, 0);
            _diskVersion = _version;
        }

        public void Evict()
        {
            var wantedBytes = _random.NextInt64(_tree.Bytes + 1);
            _tree = new EvictEdit(PickRange().Start.ToArray(), wantedBytes, _diskVersion).Run(_tree);
        }

        public void Fill(KeyRange range) => _tree = _tree.Fill(range, Select(_disk, range));

        public void AssertWalk()
        {
            var range = PickRange();
            var isReverse = _random.Next(2) == 0;
            var expected = Select(_expected, range);
            var limit = _random.Next(4) == 0 ? long.MaxValue : _random.Next(expected.Count + 2);
            var walk = new RankWalk(range, isReverse, limit);
            while (!walk.TryRun(_tree))
            {
                var leaf = _tree.FindLeaf(walk.Rest, isReverse, out var end);
                Assert.False(leaf.Leaf!.IsComplete);
                Fill(new KeyRange(leaf.Start, end));
            }

            Assert.Equal(Math.Min(limit, expected.Count), walk.Skipped);
            if (limit < expected.Count)
            {
                Assert.True(walk.HasRest);
                AssertEqual(isReverse ? expected[..^(int)limit] : expected[(int)limit..], Select(_expected, walk.Rest));
            }
            else
            {
                Assert.False(walk.HasRest);
            }
        }

        // Every leaf, laid over the disk unless it is complete, must hold the expected rows and know their number.
        public void AssertLeaves()
        {
            var leaves = GetLeaves(_tree).ToList();
            Assert.Empty(leaves[0].Start);
            for (var i = 0; i < leaves.Count; i++)
            {
                var leaf = leaves[i].Leaf!;
                var range = new KeyRange(leaves[i].Start, i + 1 < leaves.Count ? leaves[i + 1].Start : null);
                var expected = Select(_expected, range);
                var actual = GetRows(leaves[i]).ToList();
                if (!leaf.IsComplete)
                {
                    actual.AddRange(Select(_disk, range).Where(row => leaf.Search(row.Key.Span) < 0));
                    actual.RemoveAll(row => row.IsDeleted);
                    actual.Sort((a, b) => a.Key.Span.SequenceCompareTo(b.Key.Span));
                }

                Assert.False(range.IsEmpty);
                AssertEqual(expected, actual);
                Assert.True(leaves[i].Count == expected.Count || leaves[i].Count == RowTree.UnknownCount);
                Assert.True(leaf.Count <= 1 || leaf.Bytes <= RowLeaf.MaxBytes, $"A leaf has {leaf.Bytes} bytes.");
            }

            Assert.Contains(_tree.Count, new[] { _expected.Count(row => row is not null), RowTree.UnknownCount });
        }

        private static void AssertEqual(List<Row> expected, List<Row> actual)
        {
            Assert.Equal(expected.Count, actual.Count);
            for (var i = 0; i < expected.Count; i++)
            {
                var (a, b) = (expected[i], actual[i]);
                Assert.True(a.Key.Span.SequenceEqual(b.Key.Span) && a.Value.Span.SequenceEqual(b.Value.Span));
                Assert.True(a.ExpiresAtMs == b.ExpiresAtMs);
            }
        }

        private List<Row> Select(Row?[] rows, KeyRange range)
        {
            var end = range.End is null ? rows.Length : CountBefore(range.End);
            var start = CountBefore(range.Start);
            var selected = new List<Row>(end - start);
            for (var i = start; i < end; i++)
            {
                if (rows[i] is { } row)
                {
                    selected.Add(row);
                }
            }

            return selected;
        }

        private int CountBefore(ReadOnlyMemory<byte> key)
        {
            var position = Array.BinarySearch(
                _keys, key.ToArray(), Comparer<byte[]>.Create((a, b) => a.AsSpan().SequenceCompareTo(b)));
            return position < 0 ? ~position : position;
        }

        private Row CreateRandomRow(byte[] key)
        {
            var value = new byte[_random.Next(_random.Next(4) == 0 ? _maxValueBytes : 10)];
            _random.NextBytes(value.AsSpan(0, Math.Min(value.Length, 8)));
            return new Row(key, value, ExpiresAtMs: _random.Next(4) == 0 ? _random.NextInt64(1, long.MaxValue) : 0);
        }
    }
}
