using System.Text.Json;
using System.Text.RegularExpressions;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>Returns whether a filter selects a value, for which <c>@</c> stands.</summary>
internal delegate bool JsonCondition(RedisJson document, JsonItem current);

/// <summary>Returns the values of one side of a comparison: a literal, or the matches of a path.</summary>
internal delegate List<JsonItem> JsonOperand(RedisJson document, JsonItem current);

/// <summary>The comparisons in the filters of a <see cref="JsonPath"/>.</summary>
internal static class JsonFilter
{
    // Preparing an expression takes about a millisecond, and longer with its length. .NET keeps the latest few.
    private const int MaxPatternBytes = 1 << 10;
    private const int ScansPerMatch = 4;
    private const int BytesPerPair = 16; // Two paths can have a vast number of pairs, which only the size limit bounds.

    private static readonly TimeSpan MatchTimeout = TimeSpan.FromSeconds(1);

    /// <summary>The operators. One that starts with another comes first.</summary>
    public static IReadOnlyList<string> Operators { get; } = ["==", "!=", "<=", ">=", "=~", "<", ">"];

    /// <summary>Creates a comparison, which holds if any pair of values meets it. <c>!=</c> negates that.</summary>
    public static JsonCondition Compare(JsonOperand left, string symbol, JsonOperand right)
    {
        Func<RedisJson, JsonItem, JsonItem, bool> holds = symbol switch
        {
            "<" => static (document, a, b) => Order(document, a, b) < 0,
            "<=" => static (document, a, b) => Order(document, a, b) <= 0,
            ">" => static (document, a, b) => Order(document, a, b) > 0,
            ">=" => static (document, a, b) => Order(document, a, b) >= 0,
            "=~" => IsMatch,
            _ => static (_, a, b) => a.IsEqual(b, static (x, y) => OrderNumbers(x, y) == 0),
        };
        return (document, current) =>
        {
            var others = right(document, current);
            return (symbol != "!=") == left(document, current).Exists(a => others.Exists(b =>
            {
                document.Charge(items: 1, bytes: Math.Min(a.Scalar.Length, b.Scalar.Length), BytesPerPair);
                return holds(document, a, b);
            }));
        };
    }

    // Returns null for values that have no order, such as a number and a string.
    private static int? Order(RedisJson document, JsonItem a, JsonItem b) => (a.Kind, b.Kind) switch
    {
        (JsonValueKind.Number, JsonValueKind.Number) => OrderNumbers(a.Scalar.Span, b.Scalar.Span),
        (JsonValueKind.String, JsonValueKind.String) => OrderStrings(document, a.Scalar, b.Scalar),
        (JsonValueKind.True or JsonValueKind.False, JsonValueKind.True or JsonValueKind.False) =>
            (a.Kind == JsonValueKind.True).CompareTo(b.Kind == JsonValueKind.True),
        (JsonValueKind.Null, JsonValueKind.Null) => 0,
        _ => null,
    };

    private static int OrderStrings(RedisJson document, ReadOnlyMemory<byte> a, ReadOnlyMemory<byte> b)
    {
        document.Charge(bytes: (long)a.Length + b.Length);
        return JsonText.Unquote(a).Span.SequenceCompareTo(JsonText.Unquote(b).Span);
    }

    private static int OrderNumbers(ReadOnlySpan<byte> a, ReadOnlySpan<byte> b) =>
        JsonNumber.IsInteger(a) && JsonNumber.IsInteger(b)
            ? Int128.Parse(a, CultureInfo.InvariantCulture).CompareTo(Int128.Parse(b, CultureInfo.InvariantCulture))
            : JsonNumber.ToDouble(a).CompareTo(JsonNumber.ToDouble(b));

    // Like Redis's, the engine takes linear time, and so lacks backreferences and lookarounds.
    private static bool IsMatch(RedisJson document, JsonItem text, JsonItem pattern)
    {
        if (text.Kind != JsonValueKind.String || pattern.Kind != JsonValueKind.String)
        {
            return false;
        }

        if (pattern.Scalar.Length > MaxPatternBytes)
        {
            throw new JsonException($"a regular expression can have at most {MaxPatternBytes} bytes");
        }

        // Neither preparing nor matching can be interrupted.
        document.Transaction.Budget.RequireDedicatedThreadIfLarge(long.MaxValue);
        document.Charge(items: pattern.Scalar.Length, bytes: (long)ScansPerMatch * text.Scalar.Length);
        try
        {
            const RegexOptions Options = RegexOptions.NonBacktracking | RegexOptions.CultureInvariant;
            return Regex.IsMatch(Decode(text), Decode(pattern), Options, MatchTimeout);
        }
        catch (Exception e) when (e is ArgumentException or NotSupportedException)
        {
            return false; // A pattern can come from the document, so in Redis too an invalid one matches nothing.
        }
        catch (RegexMatchTimeoutException)
        {
            throw new JsonException($"a regular expression has taken more than {MatchTimeout.TotalSeconds} s");
        }

        static string Decode(JsonItem item) => Encoding.UTF8.GetString(JsonText.Unquote(item.Scalar).Span);
    }
}
