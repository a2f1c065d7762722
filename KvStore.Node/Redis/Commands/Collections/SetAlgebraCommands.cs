using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Collections;

/// <summary>One of the sets that a command combines.</summary>
/// <param name="Set">Null for an empty one.</param>
/// <param name="Weight">Its scores count so many times.</param>
/// <param name="IsCounted">Whether each of its members has the score 1.</param>
internal readonly record struct SetOperand(IScoredSet? Set, double Weight = 1, bool IsCounted = false)
{
    public long Count => Set?.Count ?? 0;

    /// <summary>Finds a set or a sorted set.</summary>
    public static SetOperand Find(Transaction keys, ReadOnlyMemory<byte> key) =>
        new(keys.Read(key.Span).Type == DataType.Set ? RedisSet.Find(keys, key) : RedisSortedSet.Find(keys, key));

    public IEnumerable<ScoredMember> Members()
    {
        var part = this;
        return Set?.Members().Select(member => member with { Score = OrNothing(part.Weigh(member.Score)) }) ?? [];
    }

    public double? ScoreOf(ReadOnlySpan<byte> member) => Set?.GetScore(member) is { } score ? Weigh(score) : null;

    /// <summary>No times infinity is nothing, and so is infinity without itself.</summary>
    public static double OrNothing(double score) => double.IsNaN(score) ? 0 : score;

    private double Weigh(double score) => (IsCounted ? 1 : score) * Weight;
}

/// <summary>Makes one set of several.</summary>
/// <param name="aggregate">Makes one score of two.</param>
internal delegate IEnumerable<ScoredMember> SetOperation(
    IReadOnlyList<SetOperand> sets, Func<double, double, double> aggregate);

/// <summary>
/// The commands that combine sets, or sorted sets with sets. What is read is read as it is asked for. Each is there
/// twice: one replies, the other one puts what it has found under its first key.
/// </summary>
internal static class SetAlgebraCommands
{
    public static DataCommand[] All { get; } =
    [
        .. Combine("union", Unite), .. Combine("inter", Intersect), .. Combine("diff", Subtract, hasWeights: false),
        new("sintercard", -3, "readonly movablekeys", 2, (keys, request) =>
        {
            var names = request.GetKeys(
                1, CommandException.InvalidNumKeys, "ERR Number of keys can't be greater than number of args");
            return CountCommon(request, names.Length, names.Select(name => new SetOperand(RedisSet.Find(keys, name))));
        }) { FirstKey = 2 },
        new("zintercard", -3, "readonly movablekeys", 2, (keys, request) =>
            FindAll(keys, request, 1) is var sets ? CountCommon(request, sets.Length, sets) : default) { FirstKey = 2 },
    ];

    private static DataCommand[] Combine(string name, SetOperation combine, bool hasWeights = true) =>
    [
        new($"s{name}", -2, "readonly", -1, (keys, request) =>
            SetCommands.ReplyOf(CombineSets(keys, request.Rest, combine))),
        new($"s{name}store", -3, "write denyoom", -1, (keys, request) =>
        {
            var members = CombineSets(keys, request.Rest.Skip(1), combine).ToList();
            keys.Delete(request[1]);
            var set = RedisSet.FindOrCreate(keys, request[1]);
            return members.Count(member => set.Add(member.Member));
        }),
        new($"z{name}", -3, "readonly movablekeys", 2, (keys, request) => SortedSetCommands.ReplyOf(
            CombineSorted(keys, request, 1, combine, hasWeights, out var withScores), withScores)) { FirstKey = 2 },
        new($"z{name}store", -4, "write denyoom movablekeys", 1, (keys, request) => SortedSetCommands.Store(
            keys, request[1], [.. CombineSorted(keys, request, 2, combine, hasWeights, out _)]))
        {
            FindMoreKeys = static request => Command.CountedKeys(request, countAt: 2),
        },
    ];

    private static IEnumerable<ScoredMember> CombineSets(
        Transaction keys, IEnumerable<ReadOnlyMemory<byte>> names, SetOperation combine) =>
        combine([.. names.Select(name => new SetOperand(RedisSet.Find(keys, name)))], Math.Max);

    private static IOrderedEnumerable<ScoredMember> CombineSorted(
        Transaction keys, Arguments request, int countAt, SetOperation combine, bool hasWeights, out bool withScores)
    {
        var sets = FindAll(keys, request, countAt);
        var options =
            request.ParseOptions(countAt + sets.Length + 1, $"WEIGHTS {sets.Length}", "AGGREGATE 1", "WITHSCORES");
        var weightsAt = options.ArgumentIndex("WEIGHTS");
        withScores = options.Has("WITHSCORES");
        CommandException.ThrowIf(withScores && countAt != 1); // Nobody stores without.
        CommandException.ThrowIf(!hasWeights && (weightsAt > 0 || options.Has("AGGREGATE")));
        var aggregate = options.GetString("AGGREGATE")?.ToUpperInvariant();
        return combine([.. sets.Select((set, i) => set with
        {
            IsCounted = aggregate == "COUNT",
            Weight = weightsAt > 0
                ? SortedSetCommands.ScoreAt(request, weightsAt + i, "ERR weight value is not a float")
                : 1,
        })], aggregate switch
        {
            null or "SUM" or "COUNT" => static (a, b) => SetOperand.OrNothing(a + b),
            "MIN" => static (a, b) => b < a ? b : a, // Math.Min would take what is no number.
            "MAX" => static (a, b) => b > a ? b : a,
            _ => throw new CommandException(),
        }).Order();
    }

    private static Reply CountCommon(Arguments request, int count, IEnumerable<SetOperand> sets)
    {
        var limit =
            request.ParseOptions(count + 2, "LIMIT 1").GetInteger("LIMIT", "ERR LIMIT can't be negative", min: 0) ?? 0;
        return Intersect([.. sets], Math.Max)
            .Take(limit == 0 ? int.MaxValue : (int)Math.Min(limit, int.MaxValue))
            .Count();
    }

    private static SetOperand[] FindAll(Transaction keys, Arguments request, int countAt) => Array.ConvertAll(
        request.GetKeys(
            countAt, $"ERR at least 1 input key is needed for '{request.GetString(0).ToLowerInvariant()}' command"),
        key => SetOperand.Find(keys, key));

    // The smaller sets come first, which decides how sums of fractions are rounded.
    private static IEnumerable<ScoredMember> Unite(
        IReadOnlyList<SetOperand> sets, Func<double, double, double> aggregate) => sets
        .OrderBy(set => set.Count).SelectMany(set => set.Members())
        .AggregateBy(
            member => UnsafeByteOperations.UnsafeWrap(member.Member),
            (double?)null,
            (score, member) => score is { } before ? aggregate(before, member.Score) : member.Score,
            KeyComparer.Instance)
        .Select(member => new ScoredMember(member.Key.Memory, member.Value!.Value));

    private static IEnumerable<ScoredMember> Intersect(
        IReadOnlyList<SetOperand> sets, Func<double, double, double> aggregate)
    {
        SetOperand[] all = [.. sets.OrderBy(set => set.Count)];
        return
            from member in all[0].Members()
            let score = all.Skip(1).Aggregate((double?)member.Score, (score, set) =>
                score is { } before && set.ScoreOf(member.Member.Span) is { } other ? aggregate(before, other) : null)
            where score is not null
            select member with { Score = score.Value };
    }

    // The members of the first set that no other has.
    private static IEnumerable<ScoredMember> Subtract(
        IReadOnlyList<SetOperand> sets, Func<double, double, double> aggregate) =>
        sets[0].Members().Where(member => !sets.Skip(1).Any(other => other.ScoreOf(member.Member.Span) is not null));
}
