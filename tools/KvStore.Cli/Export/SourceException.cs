namespace KvStore.Cli.Export;

/// <summary>The cluster that is exported has failed, as opposed to the target or the disk.</summary>
/// <param name="isTransient">Whether another attempt can succeed, as after a failover.</param>
internal sealed class SourceException(string message, bool isTransient, Exception? cause = null)
    : IOException(message, cause)
{
    public bool IsTransient => isTransient;

    /// <summary>Calls the cluster, and takes a failed connection for a transient failure.</summary>
    public static T Wrap<T>(Func<T> call)
    {
        try
        {
            return call();
        }
        catch (IOException e) when (e is not SourceException)
        {
            var message = e is EndOfStreamException ? "The node has closed the connection." : e.Message;
            throw new SourceException(message, isTransient: true, e);
        }
    }
}
