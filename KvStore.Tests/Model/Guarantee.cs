namespace KvStore.Tests.Model;

/// <summary>A property that every state of the model must have.</summary>
public enum Guarantee
{
    /// <summary>No term has two leaders.</summary>
    ElectionSafety,

    /// <summary>A leader has every entry that was committed before its term, so none is lost or replaced.</summary>
    LeaderCompleteness,

    /// <summary>Once a leader is elected, no earlier leader can confirm a read or renew its lease.</summary>
    LinearizableReads,
}
