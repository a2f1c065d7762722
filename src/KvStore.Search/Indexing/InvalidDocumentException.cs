namespace KvStore.Search;

/// <summary>A document cannot be indexed. As in Redis, its write succeeds, and <c>FT.INFO</c> reports it.</summary>
internal sealed class InvalidDocumentException(string message) : Exception(message)
{
    public InvalidDocumentException(Field field, string expected)
        : this($"The field `{Command.Truncate(field.Name)}` must hold {expected}")
    {
    }
}
