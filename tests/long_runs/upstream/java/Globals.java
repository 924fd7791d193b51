package upstream;

import java.nio.charset.StandardCharsets;
import java.util.List;
import javassist.CannotCompileException;
import javassist.expr.ExprEditor;
import javassist.expr.FieldAccess;
import javassist.expr.MethodCall;

/** Rewrites the uses of JVM-wide state in a method, so that they reach the current {@link Lane} instead. */
final class Globals extends ExprEditor {
    private static final List<String> NAMES = List.of(
        "setOut", "setErr", "exitProcedure", "auth.login.config", "STATIC_INSTANCES", "defaultRegistry", "MBeanServer");

    /** Searches the constants of a class file, which is much cheaper than inspecting its methods. */
    static boolean mayBeUsedBy(byte[] classFile) {
        return NAMES.stream().anyMatch(new String(classFile, StandardCharsets.ISO_8859_1)::contains);
    }

    @Override
    public void edit(MethodCall call) throws CannotCompileException {
        String owner = call.getClassName().substring(call.getClassName().lastIndexOf('.') + 1);
        switch (owner + "." + call.getMethodName()) {
            case "System.setOut", "System.setErr" ->
                call.replace("upstream.Lane.setGlobal(\"" + call.getMethodName() + "\", $1);");
            case "System.exit", "Runtime.halt" -> call.replace("upstream.Lane.exit($1);");
            case "System.setProperty" -> call.replace("$_ = upstream.Lane.setProperty($1, $2);");
            case "System.clearProperty" -> call.replace("$_ = upstream.Lane.setProperty($1, null);");
            case "Configuration.getConfiguration" -> call.replace("$_ = upstream.Lane.jaasConfiguration();");
            case "KafkaYammerMetrics.defaultRegistry", "ManagementFactory.getPlatformMBeanServer" -> {
                if (!call.where().getName().contains("clear")) {
                    call.replace("{ upstream.Lane.needs(\"JMX\"); $_ = $proceed($$); }");
                }
            }
            default -> {}
        }
    }

    @Override
    public void edit(FieldAccess field) throws CannotCompileException {
        String initial = switch (field.getFieldName()) {
            case "exitProcedure", "haltProcedure" -> "$proceed()";
            case "STATIC_INSTANCES", "DYNAMIC_INSTANCES" -> "new java.util.HashMap()";
            default -> null;
        };
        if (initial == null || !field.getClassName().matches(".*\\.(Exit|LoginManager)")) return;
        String code = field.isReader()
            ? "$_ = ($r) upstream.Lane.global(\"%s\", %s);"
            : "upstream.Lane.setGlobal(\"%s\", $1);";
        field.replace(code.formatted(field.getFieldName(), initial));
    }
}
