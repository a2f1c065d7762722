using System.Text.Json;

namespace KvStore.SystemTests.Comparison;

/// <summary>An <c>FT.SEARCH</c> or <c>FT.AGGREGATE</c> request, and Redis Stack's reply to it in RESP2.</summary>
/// <param name="Expected">Null for an error, whose text is not recorded.</param>
internal sealed record RecordedSearch(byte[][] Request, ServerReply? Expected)
{
    private const double RelativeTolerance = 1e-6;
    private const double AbsoluteTolerance = 1e-5;

    private bool IsSearch => Ascii.EqualsIgnoreCase(Request[0], "FT.SEARCH");

    /// <summary>Parses a line with a <c>command</c>, and a <c>reply</c> or an <c>error</c>.</summary>
    public static RecordedSearch Parse(JsonElement line) => new(
        ParseRequest(line.GetProperty("command")),
        line.TryGetProperty("reply", out var reply) ? ParseReply(reply) : null);

    public static byte[][] ParseRequest(JsonElement request) => [.. request.EnumerateArray().Select(ParseBytes)];

    /// <summary>Returns how a reply differs from the recorded one, or null if it does not.</summary>
    /// <remarks>The order of rows counts only under <c>SORTBY</c>, and that of fields and list items never.</remarks>
    public string? FindDifference(ServerReply actual)
    {
        var isError = actual.Kind == '-';
        if (Expected is null)
        {
            return isError ? null : "a result instead of an error";
        }

        if (isError)
        {
            return "an error instead of a result";
        }

        // The first number of an aggregation's reply has no defined meaning.
        if (IsSearch && Expected.Items[0].Text != actual.Items[0].Text)
        {
            return "another total";
        }

        var expectedRows = GetRows(Expected);
        var actualRows = GetRows(actual);
        if (expectedRows.Count != actualRows.Count)
        {
            return "another number of rows";
        }

        if (!HaveSameItems(expectedRows, actualRows, AreSame))
        {
            return "other values";
        }

        return HasOption("SORTBY") && !expectedRows.Zip(actualRows, AreSame).All(isSame => isSame)
            ? "another order"
            : null;
    }

    public override string ToString() =>
        string.Join(' ', Request.Select(argument => new ServerReply('$', Encoding.Latin1.GetString(argument), [])));

    private static byte[] ParseBytes(JsonElement text) => text.ValueKind == JsonValueKind.Object
        ? text.GetProperty("base64").GetBytesFromBase64()
        : Encoding.UTF8.GetBytes(text.GetString()!);

    private static ServerReply ParseReply(JsonElement reply) => reply.ValueKind switch
    {
        JsonValueKind.Array => new('*', "", [.. reply.EnumerateArray().Select(ParseReply)]),
        JsonValueKind.Number => new(':', reply.GetRawText(), []),
        JsonValueKind.Null => new('$', null, []),
        _ => new('$', Encoding.Latin1.GetString(ParseBytes(reply)), []),
    };

    private static bool AreSame(Row left, Row right) =>
        left.Head.Zip(right.Head, AreSame).All(isSame => isSame)
        && HaveSameItems(
            [.. left.Fields.Items.Chunk(2)],
            [.. right.Fields.Items.Chunk(2)],
            (first, second) => first[0].Text == second[0].Text && AreSame(first[1], second[1]));

    private static bool AreSame(ServerReply left, ServerReply right)
    {
        if (left.Kind == '*' || right.Kind == '*')
        {
            return left.Kind == right.Kind && HaveSameItems(left.Items, right.Items, AreSame);
        }

        return left.Text == right.Text
            || (ParseNumber(left.Text) is { } one && ParseNumber(right.Text) is { } other && AreClose(one, other));
    }

    private static bool AreClose(double left, double right)
    {
        var tolerance = Math.Max(AbsoluteTolerance, RelativeTolerance * Math.Max(Math.Abs(left), Math.Abs(right)));
        return double.IsFinite(tolerance) ? Math.Abs(left - right) <= tolerance : left.Equals(right);
    }

    private static double? ParseNumber(string? text) => text switch
    {
        "inf" or "+inf" => double.PositiveInfinity,
        "-inf" => double.NegativeInfinity,
        _ => double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out var number) ? number : null,
    };

    private static bool HaveSameItems<T>(IReadOnlyList<T> left, IReadOnlyList<T> right, Func<T, T, bool> areSame)
    {
        var unmatched = right.ToList();
        foreach (var item in left)
        {
            var position = unmatched.FindIndex(other => areSame(item, other));
            if (position < 0)
            {
                return false;
            }

            unmatched.RemoveAt(position);
        }

        return unmatched.Count == 0;
    }

    private bool HasOption(string name) => Request.Any(argument => Ascii.EqualsIgnoreCase(argument, name));

    private List<Row> GetRows(ServerReply reply)
    {
        var headLength = !IsSearch ? 0 : HasOption("WITHSORTKEYS") ? 2 : 1;
        return [.. reply.Items.Skip(1).Chunk(headLength + 1).Select(items => new Row(items[..^1], items[^1]))];
    }

    /// <param name="Head">What precedes the fields in a search's reply: the key, and possibly the sort key.</param>
    private sealed record Row(ServerReply[] Head, ServerReply Fields);
}
