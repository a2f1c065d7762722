namespace KvStore.Rdb;

/// <summary>RDB data is malformed, too large or unsupported. The default message is Redis's own.</summary>
public class RdbException(string message = RdbException.BadFormat) : Exception(message)
{
    private const string BadFormat = "Bad data format";

    internal static void ThrowIf(bool condition, string message = BadFormat)
    {
        if (condition)
        {
            throw new RdbException(message);
        }
    }
}
