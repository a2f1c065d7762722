using System.Numerics;
using System.Text.Json;
using KvStore.Resp;
using KvStore.Storage;
using static KvStore.Commands.JsonRequest;

namespace KvStore.Commands;

/// <summary>The commands that change the numbers, strings and booleans of JSON documents.</summary>
internal static class JsonScalarCommands
{
    public static DataCommand[] All { get; } =
    [
        DeclareArithmetic("json.numincrby", static (a, b) => a + b, static (a, b) => a + b),
        DeclareArithmetic("json.nummultby", Multiply, static (a, b) => a * b),
        DeclareArithmetic("json.numpowby", Power, Math.Pow),
        DeclareWrite("json.strappend", arity: -3, addsData: true, Append),
        DeclareWrite("json.toggle", arity: 3, addsData: false, Toggle),
    ];

    /// <summary>Declares a command of the form <c>JSON.NUMINCRBY key path number</c>.</summary>
    /// <param name="exact">The operation on two integers. Only an unsigned operand allows an unsigned result.</param>
    /// <param name="rounded">The operation if either number is not an integer.</param>
    private static DataCommand DeclareArithmetic(
        string name, Func<Int128, Int128, Int128> exact, Func<double, double, double> rounded) =>
        DeclareWrite(name, arity: 4, addsData: false, (txn, request) =>
        {
            var path = request.GetPath(txn, 2);
            var operand = JsonItem.Create(request.GetJson(txn, 3));
            CommandException.ThrowIf(operand.Kind != JsonValueKind.Number, "ERR bad input number");
            var document = request.GetDocument(txn);
            var results = ChangeEach(document, path, name, item =>
            {
                if (item.Kind != JsonValueKind.Number)
                {
                    return (ReadOnlyMemory<byte>?)null;
                }

                var result = Calculate(item.Scalar.Span, operand.Scalar.Span, exact, rounded);
                item.Replace(result);
                return result;
            });
            var numbers = Array.ConvertAll(results, result => result is { } text ? ToReply(text) : Reply.Null);
            return Reply.ByProtocol(ToResp2(document, path, results), numbers);

            static Reply ToReply(ReadOnlyMemory<byte> text) => JsonReadCommands.ToReply(text.Span);
        });

    private static byte[] Calculate(
        ReadOnlySpan<byte> a,
        ReadOnlySpan<byte> b,
        Func<Int128, Int128, Int128> exact,
        Func<double, double, double> rounded)
    {
        if (JsonNumber.IsInteger(a) && JsonNumber.IsInteger(b))
        {
            var first = Int128.Parse(a, CultureInfo.InvariantCulture);
            var second = Int128.Parse(b, CultureInfo.InvariantCulture);
            var max = Int128.Max(first, second) > long.MaxValue ? ulong.MaxValue : long.MaxValue;
            var integer = exact(first, second);
            CommandException.ThrowIf(integer < long.MinValue || integer > max, "ERR numeric overflow");
            return Encoding.ASCII.GetBytes(integer.ToString(CultureInfo.InvariantCulture));
        }

        var result = rounded(JsonNumber.ToDouble(a), JsonNumber.ToDouble(b));
        return double.IsFinite(result)
            ? JsonNumber.Format(result)
            : throw new CommandException("ERR result is not a number");
    }

    private static Int128 Multiply(Int128 a, Int128 b) => Int128.CreateSaturating((BigInteger)a * b);

    // Beyond an exponent of 64, only its parity tells the result, or whether that overflows.
    private static Int128 Power(Int128 number, Int128 exponent) => exponent < 0
        ? Int128.MaxValue
        : Int128.CreateSaturating(BigInteger.Pow(number, (int)Int128.Min(exponent, 64 + (exponent % 2))));

    private static Reply ToResp2(RedisJson document, JsonPath path, ReadOnlyMemory<byte>?[] results)
    {
        if (path.IsLegacy)
        {
            return Array.FindLast(results, result => result is not null) is { } last
                ? last
                : Reply.Error($"{NoPath} or does not contains a number");
        }

        var output = new JsonOutput(document, JsonNumber.MaxBytes).Add("["u8);
        foreach (var (index, result) in results.Index())
        {
            output.Add(index > 0 ? ","u8 : []).Add(result is { } number ? number.Span : "null"u8);
        }

        return output.Add("]"u8).Text;
    }

    /// <summary><c>JSON.STRAPPEND key [path] value</c>, which returns the new length in bytes.</summary>
    private static Reply Append(Transaction txn, Arguments request)
    {
        CommandException.ThrowIfWrongArity(request.Count > 4, request);
        var path = request.Count == 4 ? request.GetPath(txn, 2) : JsonPath.Default;
        var suffix = JsonItem.Create(request.GetJson(txn, request.Count - 1));
        CommandException.ThrowIf(suffix.Kind != JsonValueKind.String, WrongKind("string"));
        return ChangeEach(request.GetDocument(txn), path, "json.strappend", $"{NoPath} or not a string", item =>
        {
            if (item.Kind != JsonValueKind.String)
            {
                return null;
            }

            txn.Budget.RequireDedicatedThreadIfLarge(item.Scalar.Length);
            byte[] joined = [.. item.Scalar.Span[..^1], .. suffix.Scalar.Span[1..]];
            item.Replace(joined);
            return JsonText.Unquote(joined).Length;
        });
    }

    /// <summary><c>JSON.TOGGLE key path</c></summary>
    private static Reply Toggle(Transaction txn, Arguments request)
    {
        var path = request.GetPath(txn, 2);
        return ChangeEach(request.GetDocument(txn), path, "json.toggle", $"{NoPath} or not a bool", item =>
        {
            if (item.Kind is not (JsonValueKind.True or JsonValueKind.False))
            {
                return null;
            }

            var becomesTrue = item.Kind == JsonValueKind.False;
            var text = (becomesTrue ? "true"u8 : "false"u8).ToArray();
            item.Replace(text);
            return path.IsLegacy ? text : (Reply)(becomesTrue ? 1 : 0);
        });
    }
}
