using System.Runtime.CompilerServices;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Commands;

/// <summary>The <c>LCS</c> command: the longest common subsequence of two strings.</summary>
internal static class LcsCommand
{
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

        // The table counts toward the read limit while it exists.
        var tableBytes = ((long)a.Length * b.Length / 8) + ((long)b.Length * sizeof(int));
        txn.Budget.RemainingReadBytes -= tableBytes;
        if (txn.Budget.IsTooLarge)
        {
            return Reply.Null; // The caller replaces this reply with an error.
        }

        txn.Budget.RequireDedicatedThreadIfLarge(tableBytes);
        var matches = FindMatches(txn, a.Span, b.Span);
        txn.Budget.RemainingReadBytes += tableBytes;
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
        var stored = txn.Use(key.Span);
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
    private static List<Match> FindMatches(Transaction txn, ReadOnlySpan<byte> a, ReadOnlySpan<byte> b)
    {
        var skipsInA = ComputeSkips(txn, a, b);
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

            var cell = ((long)(i - 1) * b.Length) + j - 1;
            if (runLength > 0)
            {
                i -= runLength;
                j -= runLength;
                matches.Add(new Match(i, j, runLength));
            }
            else if ((skipsInA[cell / 8] & (1 << (int)(cell % 8))) != 0)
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

    // Returns a bit for each pair of bytes, row by row. Bit [i, j] is set if the prefixes that end with a[i] and b[j]
    // have a longer common subsequence without a[i] than without b[j].
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private static byte[] ComputeSkips(Transaction txn, ReadOnlySpan<byte> a, ReadOnlySpan<byte> b)
    {
        var skips = new byte[((long)a.Length * b.Length / 8) + 1];
        var lengths = new int[b.Length]; // Of the current row before j, and of the previous row from j on.
        var cell = 0L;
        var unchargedCells = 0;
        foreach (var byteOfA in a)
        {
            var left = 0;
            var diagonal = 0;
            for (var j = 0; j < b.Length; j++, cell++)
            {
                var above = lengths[j];
                if (above > left)
                {
                    skips[cell / 8] |= (byte)(1 << (int)(cell % 8));
                }

                left = byteOfA == b[j] ? diagonal + 1 : Math.Max(above, left);
                lengths[j] = left;
                diagonal = above;
            }

            unchargedCells += 1 + b.Length;
            txn.Budget.Steps += unchargedCells / CellsPerStep;
            unchargedCells %= CellsPerStep;
        }

        return skips;
    }

    private readonly record struct Match(int StartInA, int StartInB, int Length);
}
