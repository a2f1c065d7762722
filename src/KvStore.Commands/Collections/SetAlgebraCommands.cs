using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The commands that compute the union, intersection or difference of sets and sorted sets.</summary>
internal static class SetAlgebraCommands
{
    private static readonly KeySpec Sources = KeySpec.Range(1, -1, KeyAccess.Read);
    private static readonly KeySpec CountedSources = KeySpec.Counted(countIndex: 1, KeyAccess.Read);
    private static readonly KeySpec DestinationAndSources = KeySpec.Range(1, -1, KeyAccess.Write, KeyAccess.Read);

    private static readonly KeySpec DestinationAndCountedSources =
        KeySpec.One(KeyAccess.Write).AndCounted(countIndex: 2, KeyAccess.Read);

    private enum Operation
    {
        Union,
        Intersection,
        Difference,
    }

    public static DataCommand[] All { get; } =
    [
        new("sunion", arity: -2, ReadOnly, AclCategories.Set, Sources,
            (txn, request) => GetSet(txn, request, Operation.Union)),
        new("sinter", arity: -2, ReadOnly, AclCategories.Set, Sources,
            (txn, request) => GetSet(txn, request, Operation.Intersection)),
        new("sdiff", arity: -2, ReadOnly, AclCategories.Set, Sources,
            (txn, request) => GetSet(txn, request, Operation.Difference)),
        new("sunionstore", arity: -3, Write | DenyOom, AclCategories.Set, DestinationAndSources,
            (txn, request) => StoreSet(txn, request, Operation.Union)),
        new("sinterstore", arity: -3, Write | DenyOom, AclCategories.Set, DestinationAndSources,
            (txn, request) => StoreSet(txn, request, Operation.Intersection)),
        new("sdiffstore", arity: -3, Write | DenyOom, AclCategories.Set, DestinationAndSources,
            (txn, request) => StoreSet(txn, request, Operation.Difference)),
        new("sunioncard", arity: -3, ReadOnly, AclCategories.Set, CountedSources,
            (txn, request) => CountSet(txn, request, Operation.Union)),
        new("sintercard", arity: -3, ReadOnly, AclCategories.Set, CountedSources,
            (txn, request) => CountSet(txn, request, Operation.Intersection)),
        new("sdiffcard", arity: -3, ReadOnly, AclCategories.Set, CountedSources,
            (txn, request) => CountSet(txn, request, Operation.Difference)),
        new("zunion", arity: -3, ReadOnly, AclCategories.SortedSet, CountedSources,
            (txn, request) => CombineSortedSets(txn, request, Operation.Union, isStore: false)),
        new("zinter", arity: -3, ReadOnly, AclCategories.SortedSet, CountedSources,
            (txn, request) => CombineSortedSets(txn, request, Operation.Intersection, isStore: false)),
        new("zdiff", arity: -3, ReadOnly, AclCategories.SortedSet, CountedSources,
            (txn, request) => CombineSortedSets(txn, request, Operation.Difference, isStore: false)),
        new("zunionstore", arity: -4, Write | DenyOom, AclCategories.SortedSet, DestinationAndCountedSources,
            (txn, request) => CombineSortedSets(txn, request, Operation.Union, isStore: true)),
        new("zinterstore", arity: -4, Write | DenyOom, AclCategories.SortedSet, DestinationAndCountedSources,
            (txn, request) => CombineSortedSets(txn, request, Operation.Intersection, isStore: true)),
        new("zdiffstore", arity: -4, Write | DenyOom, AclCategories.SortedSet, DestinationAndCountedSources,
            (txn, request) => CombineSortedSets(txn, request, Operation.Difference, isStore: true)),
        new("zintercard", arity: -3, ReadOnly, AclCategories.SortedSet, CountedSources, ZInterCard),
    ];

    /// <summary>
    /// <c>SINTERCARD numkeys key [key ...] [LIMIT limit]</c>, and likewise <c>SDIFFCARD</c> and <c>SUNIONCARD</c>. The
    /// latter also has <c>APPROX</c>, which allows an estimate, and gets the exact count too.
    /// </summary>
    private static Reply CountSet(Transaction txn, Arguments request, Operation operation)
    {
        var keys = request.GetKeys(
            1, CommandException.InvalidNumKeys, "ERR Number of keys can't be greater than number of args");
        var options = request.ParseOptions(
            keys.Length + 2, operation == Operation.Union ? ["LIMIT 1", "APPROX"] : ["LIMIT 1"]);
        var limit = ParseLimit(options);
        var sets = FindSets(txn, keys);
        txn.Budget.IsSearching = operation == Operation.Intersection; // The others keep the members that they scan.

        // Union reads all members before it returns the first, whatever the limit.
        var members = operation == Operation.Union
            ? sets.SelectMany(set => set.Members()).Select(member => member.Member)
                .Distinct<ReadOnlyMemory<byte>>(KeyComparer.Instance)
            : Combine(operation, sets, Math.Max).Select(member => member.Member);
        return members.Take(limit).Count();
    }

    /// <summary><c>ZINTERCARD numkeys key [key ...] [LIMIT limit]</c></summary>
    private static Reply ZInterCard(Transaction txn, Arguments request)
    {
        var operands = FindCountedOperands(txn, request, numKeysIndex: 1);
        var limit = ParseLimit(request.ParseOptions(operands.Length + 2, "LIMIT 1"));
        txn.Budget.IsSearching = true;
        return Intersect(operands, Math.Max).Take(limit).Count();
    }

    /// <summary><c>SUNION key [key ...]</c>, and likewise <c>SINTER</c> and <c>SDIFF</c>.</summary>
    private static Reply GetSet(Transaction txn, Arguments request, Operation operation) =>
        Reply.Array(CombineSets(txn, request.Rest, operation).Select(member => (Reply)member.Member)).As(ReplyKind.Set);

    private static int ParseLimit(RequestOptions options)
    {
        var limit = options.GetInteger("LIMIT", "ERR LIMIT can't be negative", min: 0) ?? 0;
        return limit == 0 ? int.MaxValue : int.CreateSaturating(limit);
    }

    private static SetOperand[] FindSets(Transaction txn, IEnumerable<ReadOnlyMemory<byte>> keys) =>
        [.. keys.Select(key => new SetOperand(RedisSet.Find(txn, key)))];

    private static SetOperand[] FindCountedOperands(Transaction txn, Arguments request, int numKeysIndex)
    {
        var command = request.GetString(0).ToLowerInvariant();
        var keys = request.GetKeys(numKeysIndex, $"ERR at least 1 input key is needed for '{command}' command");
        return Array.ConvertAll(keys, key => SetOperand.Find(txn, key));
    }

    // The scores of plain sets are never returned, so any aggregate function will do. A union keeps the keys' order.
    private static IEnumerable<ScoredMember> CombineSets(
        Transaction txn, IEnumerable<ReadOnlyMemory<byte>> keys, Operation operation) =>
        operation == Operation.Union
            ? Union(FindSets(txn, keys), Math.Max)
            : Combine(operation, FindSets(txn, keys), Math.Max);

    /// <summary>
    /// <c>SUNIONSTORE destination key [key ...]</c>, and likewise <c>SINTERSTORE</c> and <c>SDIFFSTORE</c>.
    /// </summary>
    private static long StoreSet(Transaction txn, Arguments request, Operation operation)
    {
        // The result is read in full before the destination is replaced, because it can be one of the sources.
        var members = CombineSets(txn, request.Rest.Skip(1), operation).ToList();
        return StoredCollection.Store(txn, request[1], ValueKind.Set, GetEventName(request), collection =>
        {
            var destination = new RedisSet(collection);
            members.ForEach(member => destination.AddNew(member.Member));
        });
    }

    // The keyspace event of each command that stores its result has the command's name.
    private static string GetEventName(Arguments request) => request.GetString(0).ToLowerInvariant();

    /// <summary>
    /// <c>ZUNION numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX | COUNT] [WITHSCORES]</c>, and
    /// likewise <c>ZINTER</c>. <c>ZDIFF</c> has neither <c>WEIGHTS</c> nor <c>AGGREGATE</c>.
    /// The <c>STORE</c> variants start with a destination, and have no <c>WITHSCORES</c>.
    /// </summary>
    private static Reply CombineSortedSets(Transaction txn, Arguments request, Operation operation, bool isStore)
    {
        var numKeysIndex = isStore ? 2 : 1;
        var operands = FindCountedOperands(txn, request, numKeysIndex);
        var options = request.ParseOptions(
            numKeysIndex + operands.Length + 1, $"WEIGHTS {operands.Length}", "AGGREGATE 1", "WITHSCORES");
        var withScores = options.Has("WITHSCORES");
        var weightsIndex = options.ArgumentIndex("WEIGHTS");
        var aggregateName = options.GetExcerpt("AGGREGATE")?.ToUpperInvariant();
        CommandException.ThrowIf(withScores && isStore);
        CommandException.ThrowIf(operation == Operation.Difference && (weightsIndex > 0 || aggregateName is not null));

        for (var i = 0; i < operands.Length; i++)
        {
            var weight = weightsIndex > 0
                ? SortedSetCommands.ParseScore(request, weightsIndex + i, "ERR weight value is not a float")
                : 1;
            operands[i] = operands[i] with { Weight = weight, IgnoresScores = aggregateName == "COUNT" };
        }

        // MIN and MAX skip a NaN operand, as in Redis, whereas Math.Min and Math.Max would return it.
        Func<double, double, double> aggregate = aggregateName switch
        {
            null or "SUM" or "COUNT" => static (a, b) => SetOperand.ZeroIfNaN(a + b),
            "MIN" => static (a, b) => b < a ? b : a,
            "MAX" => static (a, b) => b > a ? b : a,
            _ => throw new CommandException(),
        };
        List<ScoredMember> members = [.. Combine(operation, operands, aggregate).Order()];
        return isStore
            ? SortedSetCommands.Store(txn, request[1], members, GetEventName(request))
            : SortedSetCommands.ToReply(members.GetEnumerator(), withScores);
    }

    // The result is lazy. The aggregate function merges two scores of the same member.
    private static IEnumerable<ScoredMember> Combine(
        Operation operation, SetOperand[] operands, Func<double, double, double> aggregate) => operation switch
        {
            // Smaller sets are aggregated first, as in Redis, because the order affects floating-point rounding.
            Operation.Union => Union([.. operands.OrderBy(operand => operand.Count)], aggregate),
            Operation.Intersection => Intersect(operands, aggregate),
            _ => Subtract(operands),
        };

    private static IEnumerable<ScoredMember> Union(SetOperand[] operands, Func<double, double, double> aggregate) =>
        operands
            .SelectMany(operand => operand.Members())
            .AggregateBy(
                member => UnsafeByteOperations.UnsafeWrap(member.Member),
                seed: (double?)null,
                (total, member) => total is null ? member.Score : aggregate(total.Value, member.Score),
                KeyComparer.Instance)
            .Select(pair => new ScoredMember(pair.Key.Memory, pair.Value!.Value));

    // Scans the smallest set and looks up each of its members in the others.
    private static IEnumerable<ScoredMember> Intersect(SetOperand[] operands, Func<double, double, double> aggregate)
    {
        SetOperand[] bySize = [.. operands.OrderBy(operand => operand.Count)];
        foreach (var member in bySize[0].Members())
        {
            double? total = member.Score;
            for (var i = 1; i < bySize.Length && total is not null; i++)
            {
                total = bySize[i].GetScore(member.Member.Span) is { } score ? aggregate(total.Value, score) : null;
            }

            if (total is not null)
            {
                yield return member with { Score = total.Value };
            }
        }
    }

    // Each other set is either scanned or searched for the first set's members, whichever reads fewer rows.
    private static IEnumerable<ScoredMember> Subtract(SetOperand[] operands)
    {
        var others = operands.Skip(1).ToLookup(other => other.Count < operands[0].Count);
        var searched = others[false].ToArray();
        var excluded = others[true]
            .SelectMany(other => other.Members(), (_, member) => member.Member)
            .ToHashSet<ReadOnlyMemory<byte>>(KeyComparer.Instance);
        return operands[0].Members().Where(member =>
            !excluded.Contains(member.Member) && searched.All(other => other.GetScore(member.Member.Span) is null));
    }
}
