using System.Reflection;
using Xunit.Sdk;

[assembly: ContinueOnThreadPool]

namespace KvStore.Tests.Harness;

/// <summary>
/// On Windows, makes a test continue on the thread pool after an <c>await</c>, as an application does.
/// <c>.ci/nightly windows</c> depends on it.
/// </summary>
[AttributeUsage(AttributeTargets.Assembly)]
public sealed class ContinueOnThreadPoolAttribute : BeforeAfterTestAttribute
{
    public override void Before(MethodInfo methodUnderTest)
    {
        if (OperatingSystem.IsWindows())
        {
            SynchronizationContext.SetSynchronizationContext(new SynchronizationContext());
        }
    }
}
