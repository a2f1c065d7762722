using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Node.Redis.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>The <c>LCS</c> command: the longest common subsequence of two strings.</summary>
internal static class LcsCommand
{
    // Bounds the dynamic programming table, which then takes a few tens of milliseconds to fill.
    private const int MaxCells = 1 << 24;

    // Filling this many cells takes about as long as reading a row; see ExecutionBudget.Steps.
    private const int CellsPerStep = 400;

    public static DataCommand[] All { get; } =
    [
        new("lcs", arity: -3, ReadOnly, AclCategories.String, KeySpec.Range(1, 2, KeyAccess.Read), Lcs),
    ];

    /// <summary><c>LCS key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]</c></summary>
    private static Reply Lcs(Transaction txn, Arguments request)
    {
        var a = ReadString(txn, request[1]);
        var b = ReadString(txn, request[2]);
        var options = request.ParseOptions(3, "LEN", "IDX", "WITHMATCHLEN", "MINMATCHLEN 1");
        var minMatchLength = options.GetInteger("MINMATCHLEN") ?? 0;
        CommandException.ThrowIf(
            options.Has("LEN") && options.Has("IDX"),
            "ERR If you want both the length and indexes, please just use IDX.");
        var cells = (long)a.Length * b.Length;
        CommandException.ThrowIfOverLimit("ERR LCS inputs are too long", cells, MaxCells, "pairs of bytes");
        txn.Budget.Steps += (cells + a.Length + b.Length) / CellsPerStep;

        var matches = FindMatches(a.Span, b.Span);
        long totalLength = matches.Sum(match => match.Length);
        if (options.Has("LEN"))
        {
            return totalLength;
        }

        if (options.Has("IDX"))
        {
            var ranges = matches
                .Where(match => match.Length >= minMatchLength)
                .Select(match => ToReply(match, withLength: options.Has("WITHMATCHLEN")));
            return Reply.Map("matches", ranges.ToArray(), "len", totalLength);
        }

        matches.Reverse();
        return matches.SelectMany(match => a.Slice(match.StartInA, match.Length).ToArray()).ToArray();
    }

    private static ReadOnlyMemory<byte> ReadString(Transaction txn, ReadOnlyMemory<byte> key)
    {
        var stored = txn.Read(key.Span);
        CommandException.ThrowIf(
            stored.Value is not null && !stored.IsString, "ERR The specified keys must contain string values");
        return txn.GetString(stored).GetValueOrDefault();
    }

    private static Reply ToReply(Match match, bool withLength)
    {
        Reply rangeInA = new Reply[] { match.StartInA, match.StartInA + match.Length - 1 };
        Reply rangeInB = new Reply[] { match.StartInB, match.StartInB + match.Length - 1 };
        return withLength ? new[] { rangeInA, rangeInB, match.Length } : new[] { rangeInA, rangeInB };
    }

    // Returns the contiguous runs of the subsequence from last to first, the order in which Redis lists them.
    private static List<Match> FindMatches(ReadOnlySpan<byte> a, ReadOnlySpan<byte> b)
    {
        var lengths = ComputePrefixLengths(a, b);
        var matches = new List<Match>();
        var i = a.Length;
        var j = b.Length;
        while (i > 0 && j > 0)
        {
            var runLength = 0;
            while (runLength < Math.Min(i, j) && a[i - runLength - 1] == b[j - runLength - 1])
            {
                runLength++;
            }

            if (runLength > 0)
            {
                i -= runLength;
                j -= runLength;
                matches.Add(new Match(i, j, runLength));
            }
            else if (lengths[i - 1, j] > lengths[i, j - 1])
            {
                i--;
            }
            else
            {
                j--;
            }
        }

        return matches;
    }

    // Cell [i, j] is the length of the longest common subsequence of a[..i] and b[..j].
    private static ushort[,] ComputePrefixLengths(ReadOnlySpan<byte> a, ReadOnlySpan<byte> b)
    {
        var lengths = new ushort[a.Length + 1, b.Length + 1];
        for (var i = 0; i < a.Length; i++)
        {
            for (var j = 0; j < b.Length; j++)
            {
                lengths[i + 1, j + 1] = a[i] == b[j]
                    ? (ushort)(lengths[i, j] + 1)
                    : Math.Max(lengths[i, j + 1], lengths[i + 1, j]);
            }
        }

        return lengths;
    }

    private readonly record struct Match(int StartInA, int StartInB, int Length);
}
