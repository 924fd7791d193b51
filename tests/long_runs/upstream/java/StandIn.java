package upstream;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import javassist.Modifier;
import javassist.util.proxy.MethodHandler;
import javassist.util.proxy.Proxy;
import javassist.util.proxy.ProxyFactory;
import org.objenesis.ObjenesisHelper;
import scala.jdk.javaapi.CollectionConverters;

/** Creates the objects that tests receive in place of a Java server's components. */
public final class StandIn {
    private static final Map<Class<?>, Class<?>> SUBCLASSES = new ConcurrentHashMap<>();

    /** A call to a stand-in, such as ReplicaManager.getLog. */
    record Call(String owner, String method, Class<?> resultType, Object[] args) {
        String name() {
            return owner + "." + method;
        }

        @SuppressWarnings("unchecked") // The signature of Kafka's method determines the type.
        <T> T arg(int index) {
            return (T) args[index];
        }
    }

    /** Answers the calls to a stand-in with plain values, which are then converted to the method's result type. */
    interface Answers {
        Object answer(Call call) throws Exception;
    }

    /** Handles a call to a method of a server that {@link Agent} has edited. */
    public static Object callServer(Object server, String method, Class<?> type, Object[] args) throws Exception {
        Node node = Node.of(server);
        switch (method) {
            case "startup" -> node.startup(server);
            case "shutdown" -> node.shutdown(server);
            case "awaitShutdown" -> {}
            default -> {
                return convert(new ServerAnswers(node).answer(new Call("Server", method, type, args)), type);
            }
        }
        return null;
    }

    static <T> T of(Class<T> type, Answers answers) {
        return proxy(type, (self, method, original, args) -> {
            if (method.getName().equals("toString")) return type.getSimpleName();
            if (method.getName().contains("$default$")) return original.invoke(self, args); // A Scala default argument.
            Call call = new Call(type.getSimpleName(), method.getName(), method.getReturnType(), args);
            return convert(answers.answer(call), call.resultType());
        });
    }

    /** Returns an instance of a class or interface whose constructor has not run, and whose methods call a handler. */
    static <T> T proxy(Class<T> type, MethodHandler handler) {
        if (Modifier.isFinal(type.getModifiers())) throw Lane.lacks(type.getSimpleName());
        Object proxy = ObjenesisHelper.newInstance(SUBCLASSES.computeIfAbsent(type, StandIn::subclass));
        ((Proxy) proxy).setHandler(handler);
        return type.cast(proxy);
    }

    private static Class<?> subclass(Class<?> type) {
        ProxyFactory factory = new ProxyFactory();
        if (type.isInterface()) factory.setInterfaces(new Class<?>[] {type});
        else factory.setSuperclass(type);
        factory.setFilter(method -> method.getDeclaringClass() != Object.class);
        return factory.createClass();
    }

    private static Object convert(Object value, Class<?> type) {
        if (type == scala.Option.class) return scala.Option.apply(value);
        if (type == Optional.class) return Optional.ofNullable(value);
        if (type == CompletableFuture.class) return CompletableFuture.completedFuture(value);
        if (value instanceof List<?> list && type.getName().startsWith("scala.")) {
            return CollectionConverters.asScala(list).toList();
        }
        if (value instanceof Set<?> set && type.getName().startsWith("scala.")) {
            return CollectionConverters.asScala(set).toSet();
        }
        if (value instanceof JsonNode json) {
            if (type == int.class) return json.asInt();
            if (type == long.class) return json.asLong();
            return json.asBoolean();
        }
        return value;
    }
}
