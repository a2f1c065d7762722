using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// The endpoint metadata of a filter that decides who may call an endpoint. Its 401 or 404 comes first, so a refusal of
/// the request's input waits until the filter has admitted the caller.
/// </summary>
internal sealed class DeferredRefusal
{
    public static DeferredRefusal Metadata { get; } = new();

    public static void Store(HttpContext context, ApiException refusal) => context.Items[Metadata] = refusal;

    /// <exception cref="ApiException">The request has input that its endpoint would ignore.</exception>
    public static void ThrowIfStored(HttpContext context)
    {
        if (context.Items.TryGetValue(Metadata, out var refusal))
        {
            throw (ApiException)refusal!;
        }
    }
}
