using System.Text.Json;

namespace KvStore.Search;

/// <summary>Where a value is in a document: in a field of a hash, or at a JSON path.</summary>
/// <param name="Path">Null for a hash, and for an identifier that is no path and so selects nothing.</param>
internal sealed record FieldSource(byte[] Identifier, JsonPath? Path)
{
    /// <param name="isInSchema">Whether it defines a field, and so is a path even without a <c>$</c>.</param>
    /// <exception cref="CommandException">The path is invalid.</exception>
    public static FieldSource Parse(ReadOnlyMemory<byte> identifier, DataType type, bool isInSchema = false)
    {
        try
        {
            var isPath = type == DataType.Json && (isInSchema || identifier.Span.StartsWith((byte)'$'));
            return new FieldSource(identifier.ToArray(), isPath ? JsonPath.Parse(identifier.Span) : null);
        }
        catch (JsonException e)
        {
            throw new CommandException($"Invalid JSONPath `{Arguments.DecodeExcerpt(identifier.Span)}`: {e.Message}");
        }
    }
}
