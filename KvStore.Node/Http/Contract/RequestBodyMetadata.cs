namespace KvStore.Node.Http;

/// <summary>Marks an endpoint that reads a body. Any other endpoint refuses a body that has fields.</summary>
/// <param name="Type">The record that describes a JSON body; null for a binary one.</param>
internal sealed record RequestBodyMetadata(Type? Type)
{
    /// <summary>A body in a format that only nodes use.</summary>
    public static RequestBodyMetadata Binary { get; } = new(Type: null);
}
