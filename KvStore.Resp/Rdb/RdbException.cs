namespace KvStore.Resp.Rdb;

/// <summary>Something is not as Redis and Valkey write it.</summary>
internal class RdbException(string message = "Bad data format") : Exception(message)
{
    public static void ThrowIf(bool condition, string message = "Bad data format")
    {
        if (condition)
        {
            throw new RdbException(message);
        }
    }
}

/// <summary>A value that was read to its end is of a type that the store lacks.</summary>
internal sealed class UnsupportedRdbTypeException(string name) : RdbException($"The store has no {name}");
